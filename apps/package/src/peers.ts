import { createRequire } from 'node:module';

const isInstalled = (name: string): boolean => {
  try {
    createRequire(import.meta.url).resolve(name);
    return true;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== 'MODULE_NOT_FOUND';
  }
};

/**
 * Returns the export `name` of a module that needs optional peer dependencies. If the module cannot be loaded, it returns a stand-in that
 * says what to install when it is called, constructed or asked for a Nest module. Throwing here would not do: an `import` reads all
 * exports, also those that the program never uses, and turns errors into `undefined`.
 */
export const exportWithPeers = (
  name: string,
  peers: readonly string[],
  load: () => Record<string, unknown>,
): unknown => {
  try {
    return load()[name];
  } catch (cause) {
    const standIn = function (): never {
      const missing = peers.filter((peer) => !isInstalled(peer));
      if (missing.length === 0) throw cause;
      throw new Error(`${name} needs packages that are not installed. Type: npm install ${missing.join(' ')}`, {
        cause,
      });
    };
    return Object.assign(standIn, { forRoot: standIn, forRootAsync: standIn });
  }
};
