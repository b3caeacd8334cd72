import { readdirSync } from 'node:fs';
import { join } from 'node:path';

/**
 * Returns the relative paths of all that a running node's folder holds. A subfolder that the node removes meanwhile counts as empty,
 * whereas Node's recursive listing would throw.
 */
export const namesBelow = (folder: string): string[] =>
  readdirSync(folder, { withFileTypes: true }).flatMap((entry) => {
    try {
      const inner = entry.isDirectory() ? namesBelow(join(folder, entry.name)) : [];
      return [entry.name, ...inner.map((name) => `${entry.name}/${name}`)];
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
      return [entry.name];
    }
  });
