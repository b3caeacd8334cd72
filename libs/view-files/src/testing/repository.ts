import { mkdirSync, mkdtempSync, realpathSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';

/** The contents of files by their paths. An object is written as JSON, and `-> PATH` is a link to that folder. */
export type Files = Readonly<Record<string, string | object>>;

/** A user's repository in a temporary folder. */
export class Repository {
  readonly root = realpathSync.native(mkdtempSync(join(tmpdir(), 'tideline-my café-')));

  constructor(files: Files = {}) {
    this.write(files);
  }

  path(name: string): string {
    return resolve(this.root, name);
  }

  /** Replaces each file in one step, as an editor does. */
  write(files: Files): void {
    for (const [name, content] of Object.entries(files)) {
      const path = this.path(name);
      const text = typeof content === 'string' ? content : JSON.stringify(content);
      mkdirSync(dirname(path), { recursive: true });
      if (text.startsWith('-> ')) symlinkSync(this.path(text.slice(3)), path, 'junction');
      else {
        writeFileSync(`${path}.new`, text);
        renameSync(`${path}.new`, path);
      }
    }
  }

  remove(name = '.'): void {
    rmSync(this.path(name), { recursive: true, force: true });
  }
}

/** The source of a module that declares a topic, and hands the value of `seen` to `seenBy`. */
export const declaring = (name: string, seen = 'null'): string => `import { topic } from 'tideline/views';
export const ${name} = topic('${name}', { value: { seen: ${seen}, '~standard': { version: 1, vendor: 'test', validate: (value) => ({ value }) } } });
`;

export const seenBy = ({ topics }: { readonly topics: readonly unknown[] }): unknown =>
  (topics[0] as { readonly value: { readonly seen: unknown } }).value.seen;
