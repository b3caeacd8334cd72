import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/** Copies a compiled module that imports only `#views` into the folder, as a file for `--views`. Returns its path. */
export const copyViewsFile = (module: URL, folder: string): string => {
  const path = join(folder, 'views.js');
  writeFileSync(path, readFileSync(module, 'utf8').replace('#views', 'tideline/views'));
  return path;
};
