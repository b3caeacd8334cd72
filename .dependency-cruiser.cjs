// The import table of docs/architecture.md as rules: which folder may import which.
const table = {
  api: [],
  kernel: [],
  wire: ['kernel'],
  kafka: ['kernel'],
  redis: ['kernel', 'wire'],
  groups: ['kernel'],
  raft: ['kernel'],
  sqlite: ['kernel'],
  postgres: ['kernel'],
  storage: ['kernel', 'wire', 'sqlite'],
  net: ['kernel', 'wire'],
  replica: ['kernel', 'wire', 'raft', 'storage', 'net'],
  access: ['kernel', 'wire'],
  cluster: ['kernel', 'wire', 'raft', 'storage', 'replica', 'access'],
  'command-log': ['kernel', 'wire', 'net'],
  'kafka-log': ['kernel', 'wire', 'kafka', 'net', 'command-log'],
  maps: ['kernel', 'wire'],
  views: ['kernel', 'wire', 'maps'],
  'view-files': ['kernel', 'wire', 'storage', 'command-log', 'snapshots', 'views'],
  'view-reads': ['kernel', 'wire', 'maps', 'views', 'command-log'],
  catalog: ['kernel', 'sqlite'],
  snapshots: ['kernel', 'storage', 'maps'],
  backup: [
    'kernel',
    'wire',
    'net',
    'storage',
    'replica',
    'cluster',
    'command-log',
    'catalog',
    'snapshots',
    'maps',
    'views',
  ],
  client: ['kernel', 'wire', 'net', 'maps', 'views'],
  platform: ['kernel', 'net', 'storage', 'catalog'],
};
const roots = ['raft-log', 'materializer', 'gateway'];
const libRules = Object.entries(table).map(([lib, allowed]) => ({
  name: `libs-${lib}`,
  comment: `libs/${lib} may import ${allowed.length ? allowed.map((a) => `libs/${a}`).join(', ') : 'no other library'}`,
  severity: 'error',
  from: { path: `^libs/${lib}/` },
  to: { path: '^(libs|apps|test)/', pathNot: [lib, ...allowed].map((a) => `^libs/${a}/`) },
}));

// Folders within a library or an app, from top to bottom: code imports from its own folder and from those below.
// The folders of a nested list are one layer, and may import each other.
const layers = {
  'apps/gateway': [
    'outlet',
    'rest',
    'native',
    'nest-tcp',
    'redis',
    'grpc',
    'kafka',
    'operations',
    'json',
    'protocol',
    'constraints',
    'transactions',
    'groups',
    'service',
    'cluster-views',
    'access',
  ],
  'apps/materializer': [
    'streams',
    'outlet',
    'intake',
    'derived',
    'projections',
    'split',
    'maintenance',
    'reads',
    'partition',
    'archive',
    'other-hosts',
    'snapshots',
    'memory',
  ],
  'libs/backup': ['verifying', 'taking', 'founding', 'format'],
  'libs/client': ['transactions', 'rounds', 'live', 'producer', 'routing'],
  'libs/maps': ['testing', 'map', 'types', 'removal', 'snapshots', 'state', 'memory'],
  'libs/replica': ['group', 'log-state', 'peers'],
  'libs/storage': ['directory', 'log', 'journal', 'segment', 'disk'],
  'libs/views': [
    'testing',
    'package',
    'hosts',
    ['streams', 'derived'],
    'projection',
    'topics',
    'ranges',
    'queries',
    'boundary',
  ],
};
// In these, every folder must have a layer, and no folder imports the files that lie directly in src.
const fullyLayered = ['apps/gateway', 'libs/maps', 'libs/views'];
// In these, the layers also hold for imports of types. Elsewhere, a type may be imported from a folder above.
const layersOfTypes = [...fullyLayered, 'apps/materializer'];
const layerRules = Object.entries(layers).flatMap(([base, ordered]) =>
  ordered.slice(1).flatMap((layer, index) => {
    const above = ordered.slice(0, index + 1).flat();
    return [layer].flat().map((folder) => ({
      name: `layers-${base.replace('/', '-')}-${folder}`,
      comment: `${base}/src/${folder} imports nothing from ${above.join(', ')}`,
      severity: 'error',
      from: { path: `^${base}/src/${folder}/`, pathNot: '\\.spec\\.ts$' },
      to: {
        path: `^${base}/src/(${above.join('|')})/`,
        ...(!layersOfTypes.includes(base) && { dependencyTypesNot: ['type-only'] }),
      },
    }));
  }),
);
const fullLayerRules = fullyLayered.flatMap((base) => [
  {
    name: `layers-${base.replace('/', '-')}-unlisted-folder`,
    comment: `every folder of ${base}/src has a layer: add the new folder to \`layers\` in .dependency-cruiser.cjs`,
    severity: 'error',
    from: {},
    to: { path: `^${base}/src/[^/]+/`, pathNot: `^${base}/src/(${layers[base].flat().join('|')})/` },
  },
  {
    name: `layers-${base.replace('/', '-')}-top-level`,
    comment: `the files directly in ${base}/src put its folders together, so no folder imports them`,
    severity: 'error',
    // The entry point `tideline/views` selects its exports from the library's index.
    from: { path: `^${base}/src/[^/]+/`, pathNot: ['\\.spec\\.ts$', '^libs/views/src/package/'] },
    to: { path: `^${base}/src/[^/]+$` },
  },
]);

module.exports = {
  forbidden: [
    ...libRules,
    ...layerRules,
    ...fullLayerRules,
    {
      name: 'layers-apps-materializer-host',
      comment: 'the files that put a host together know every kind of view, so no folder imports them',
      severity: 'error',
      from: { path: '^apps/materializer/src/[^/]+/', pathNot: ['\\.spec\\.ts$', '/testing/'] },
      to: { path: '^apps/materializer/src/[^/]+$', pathNot: '/(host-events|view-memory-max)\\.ts$' },
    },
    {
      name: 'layers-apps-materializer-intake',
      comment: "each source of the intake has its own folder, and imports nothing from another source's folder",
      severity: 'error',
      from: { path: '^apps/materializer/src/intake/([^/]+)/' },
      to: { path: '^apps/materializer/src/intake/[^/]+/', pathNot: '^apps/materializer/src/intake/$1/' },
    },
    ...roots.map((app) => ({
      name: `apps-${app}`,
      comment: `apps/${app} imports libraries only`,
      severity: 'error',
      from: { path: `^apps/${app}/` },
      to: { path: '^(apps|test)/', pathNot: `^apps/${app}/` },
    })),
    {
      name: 'apps-console',
      comment: 'apps/console runs in browsers: it imports nothing of the server',
      severity: 'error',
      from: { path: '^apps/console/' },
      to: { path: '^(apps|libs|test)/', pathNot: ['^apps/console/', '^libs/api/'] },
    },
    {
      name: 'apps-standalone',
      comment: 'apps/standalone imports libraries and the root modules of the three apps',
      severity: 'error',
      from: { path: '^apps/standalone/' },
      to: { path: '^(apps|test)/', pathNot: ['^apps/standalone/', `^apps/(${roots.join('|')})/src/index\\.ts$`] },
    },
    {
      name: 'apps-cli',
      comment:
        'the command line speaks through the client library; it starts servers as processes or by a dynamic import of an app',
      severity: 'error',
      from: { path: '^apps/cli/' },
      to: {
        path: '^(apps|libs|test)/',
        pathNot: [
          '^apps/cli/',
          '^libs/(api|backup|catalog|client|kernel|platform|postgres|sqlite|storage|view-files)/',
          '^apps/(standalone|raft-log|materializer|gateway)/src/index\\.ts$',
        ],
      },
    },
    {
      name: 'writes-pass-one-admission',
      comment: 'only admission.ts calls the rules of writes; the module gives the warning about keys its logger',
      severity: 'error',
      from: {
        path: '^apps/',
        pathNot: ['/service/writes/(admission|declared-writes)\\.ts$', '/gateway\\.module\\.ts$', '\\.spec\\.ts$'],
      },
      to: {
        path: '^apps/gateway/src/service/writes/(record-rules|declared-writes|misplaced-keys)\\.ts$',
        dependencyTypesNot: ['type-only'],
      },
    },
    {
      name: 'api-schemas-stay-in-the-gateway',
      comment: 'others import libs/api with `import type`, so that their bundles get neither the schemas nor TypeBox',
      severity: 'error',
      from: { pathNot: '^(apps/gateway|libs/api|test)/' },
      to: { path: '^libs/api/', dependencyTypesNot: ['type-only'] },
    },
    {
      name: 'nobody-imports-test',
      severity: 'error',
      from: { pathNot: '^test/' },
      to: { path: '^test/' },
    },
    {
      name: 'nest-only-at-the-edges',
      comment: 'only platform, net/nest, client/nest and the apps import Nest',
      severity: 'error',
      from: { path: '^libs/', pathNot: ['^libs/platform/', '^libs/(net|client)/src/nest/'] },
      to: { path: '@nestjs/' },
    },
    {
      name: 'raft-is-pure',
      comment: 'the consensus core uses no Node module and no package',
      severity: 'error',
      from: { path: '^libs/raft/', pathNot: '\\.spec\\.ts$' },
      to: { dependencyTypes: ['core', 'npm', 'npm-dev'] },
    },
    {
      name: 'through-the-public-index',
      comment:
        'a library is imported through its src/index.ts (or src/nest/index.ts, src/package/index.ts, src/testing/index.ts), or a second entry that package.json names',
      severity: 'error',
      from: { path: '^(libs|apps|test)/([^/]+)/' },
      to: {
        path: '^libs/[^/]+/src/',
        pathNot: [
          '^libs/$2/',
          '^libs/client/src/internal\\.ts$',
          '^libs/views/src/derived/read-fields\\.ts$',
          '^libs/[^/]+/src/(nest/|package/|testing/)?index\\.ts$',
          '^libs/[^/]+/src/testing/[^/]+\\.conformance\\.ts$',
        ],
      },
    },
    {
      name: 'no-cycles',
      severity: 'error',
      from: {},
      to: { circular: true, viaOnly: { dependencyTypesNot: ['type-only'] } },
    },
  ],
  options: {
    tsPreCompilationDeps: true,
    tsConfig: { fileName: 'tsconfig.json' },
    doNotFollow: { path: 'node_modules' },
    exclude: { path: ['^dist/', '^test/packages/projects/', '/\\._'] },
    enhancedResolveOptions: {
      exportsFields: ['exports'],
      conditionNames: ['import', 'node', 'default'],
      extensions: ['.ts', '.js', '.mjs', '.json'],
    },
  },
};
