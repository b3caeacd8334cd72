import { run } from './installation.js';

const words = (text: string): string[] => text.trim().split(/\s+/);
const AT_THE_TOP = words('LICENSE README.md package.json');
const IN_BOTH = words(`THIRD-PARTY-NOTICES.txt sbom.cdx.json types-*.d.cts
  index.cjs index.d.cts nest.cjs nest.d.cts nest-module.cjs nest-tcp.cjs peers.cjs`);
const OF_THE_SERVER = words(`server.cjs server.d.cts testing.cjs testing.d.cts views.cjs views.d.cts projections.cjs
  node.cjs program.cjs nest-application.cjs tideline.cjs archive-thread.cjs watchdog-thread.cjs release-trial.cjs
  grpc.cjs pg.cjs typeorm.cjs typescript.cjs yaml.cjs health.proto tideline.proto proto/*.proto
  console/index.html console/troubleshooting.html console/assets/*.css console/assets/*.js console/assets/*.svg`);

/** The files of each package. A star stands for names that a bundler or a library chooses. */
export const PACKED_FILES = {
  tideline: [
    ...AT_THE_TOP,
    'apps/cli/bin/tideline.cjs',
    ...[...IN_BOTH, ...OF_THE_SERVER].map((name) => `dist/package/${name}`),
  ],
  '@tideline/client': [
    ...AT_THE_TOP,
    ...IN_BOTH,
    ...words('client.cjs index.js index.d.ts nest.js nest.d.ts nest-module.js peers.js'),
  ],
};

/** Lists a tarball's files in the form of `PACKED_FILES`, sorted. */
export const filesIn = async (tarball: string): Promise<string[]> => {
  const paths = words((await run('tar', ['-tzf', tarball])).stdout);
  const names = paths.map((path) =>
    path.replace(/(?<=\/(types-|assets\/|proto\/))[^.]+/, '*').slice('package/'.length),
  );
  return [...new Set(names)].toSorted();
};
