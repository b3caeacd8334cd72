// Writes the entry points whose exports come from several bundles, of which some need optional peer dependencies.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';

/** The packages that a bundle takes from the application. */
const PEERS = {
  'nest-module': ['@nestjs/common', '@nestjs/core'],
  'nest-tcp': ['@nestjs/common', '@nestjs/core', '@nestjs/microservices'],
  'nest-application': ['@nestjs/common', '@nestjs/core', '@nestjs/microservices', '@nestjs/platform-fastify'],
};

/** The expression for one export of a bundle. */
const valueOf = (name, file) =>
  file in PEERS
    ? `require('./peers.cjs').exportWithPeers('${name}', ${JSON.stringify(PEERS[file])}, () => require('./${file}.cjs'))`
    : `require('./${file}.cjs').${name}`;

const namesForModules = (names) => [
  '// Never runs: from it Node learns the names that modules may import.',
  `0 && (module.exports = { ${names.join(', ')} });`,
];

/** Writes NAME.cjs. `files` lists the exports by bundle, and each bundle is loaded when one of its exports is first read. */
export const writeEntryPoint = (folder, name, files) => {
  const exported = Object.entries(files).flatMap(([file, names]) => names.map((one) => [one, file]));
  const lines = [
    'const lazy = (name, get) => Object.defineProperty(exports, name, { enumerable: true, get });',
    ...exported.map(([one, file]) => `lazy('${one}', () => ${valueOf(one, file)});`),
    ...namesForModules(exported.map(([one]) => one)),
  ];
  writeFileSync(join(folder, `${name}.cjs`), `${lines.join('\n')}\n`);
};

/**
 * Writes index.js and index.cjs of the client's package, which share client.cjs. They hand it the modules that it needs, because an
 * application's bundler cannot turn a `require` of Node's modules into an `import`.
 */
export const writeClientEntryPoints = async (folder, needed) => {
  const given = (moduleOf) =>
    `(name) => ({ ${needed.map((name, n) => `'${name}': ${moduleOf(name, n)}`).join(', ')} })[name]`;
  const names = Object.keys(await import('../../../dist/apps/package/src/index.js'));
  const lines = [
    ...needed.map((name, n) => `import * as module${n} from '${name}';`),
    "import client from './client.cjs';",
    `export const { ${names.join(', ')} } = client(${given((_name, n) => `module${n}`)});`,
  ];
  writeFileSync(join(folder, 'index.js'), `${lines.join('\n')}\n`);
  const common = [
    `module.exports = require('./client.cjs')(${given((name) => `require('${name}')`)});`,
    ...namesForModules(names),
  ];
  writeFileSync(join(folder, 'index.cjs'), `${common.join('\n')}\n`);
};

/** Writes nest.cjs, which both packages have. */
export const writeNestEntryPoint = async (folder) =>
  writeEntryPoint(folder, 'nest', {
    'nest-module': Object.keys(await import('#client/nest')),
    'nest-tcp': ['TidelineJsonClient'],
  });

/** Writes nest.js, the same as an ES module. */
export const writeNestModule = (folder) => {
  const lines = [
    "import { createRequire } from 'node:module';",
    "import { exportWithPeers } from './peers.js';",
    "export * from './nest-module.js';",
    `export const TidelineJsonClient = exportWithPeers('TidelineJsonClient', ${JSON.stringify(PEERS['nest-tcp'])}, () =>`,
    "  createRequire(import.meta.url)('./nest-tcp.cjs'),",
    ');',
  ];
  writeFileSync(join(folder, 'nest.js'), `${lines.join('\n')}\n`);
};
