import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/**
 * Copies a compiled module into the folder, as a file for `--views`, and returns its path. The copy imports `tideline/views`, because a node
 * would compile the hundreds of files behind `#views` as the application's own.
 */
export const copyViewsFile = (module: URL, folder: string, name = 'views.js'): string => {
  const path = join(folder, name);
  writeFileSync(path, readFileSync(module, 'utf8').replace('#views', 'tideline/views'));
  return path;
};

/**
 * Returns the text of a file for `--views` with the projection `counts`. It counts each key's events, and fails at those of the type `bad`.
 * Version 2 has `migrate`, and adds 1000 to the counts that it carries over.
 */
export const countsText = (topic: string, version: 1 | 2): string => {
  const options = `topic: '${topic}', name: 'counts'`;
  const first = `
    import * as counting from 'tideline/views';
    @counting.View({ ${options}, version: 1 })
    export class Counts {
      @counting.Apply() any(count, { type }) { if (type === 'bad') throw new Error('a bad event'); return (count ?? 0) + 1; }
    }`;
  const second = `
    @counting.View({ ${options}, version: 2, migrate: { from: Counts, state: (count) => count + 1000 } })
    export class MigratedCounts extends Counts {}`;
  return version === 1 ? first : first + second;
};
