// Compiles apps, libs and test from TypeScript to dist with SWC (types are checked by `npm run check`).
// `--if-needed` compiles only the files that are newer than what was compiled from them. `--specs` compiles the specs too.
import { copyFileSync, mkdirSync, readFileSync, statSync, writeFileSync, existsSync } from 'node:fs';
import { dirname, join, relative, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { removeFolder, sourcesIn } from './folders.mjs';
import { bundleConsoleSpecs, forJest, isSpec, specifier } from './specs.mjs';

const root = join(dirname(fileURLToPath(import.meta.url)), '..', '..', '..');
const ifNeeded = process.argv.includes('--if-needed');
const withSpecs = process.argv.includes('--specs');
const out = join(root, 'dist');
const consoleFolder = join(root, 'apps/console');
const files = ['libs', 'apps', 'test']
  .map((top) => join(root, top))
  .filter(existsSync)
  .flatMap(sourcesIn);
/** The console is built by vite. */
const isOfConsole = (file) => file.startsWith(consoleFolder + sep);
const consoleFiles = files.filter(isOfConsole);
const sources = files.filter(
  (file) => !isOfConsole(file) && (isSpec(file) ? withSpecs : /(?<!\.d)\.(ts|proto)$/.test(file)),
);

/** Imports a tool of the build, or ends the process with advice. */
const tool = (name) =>
  import(name).catch((error) => {
    if (error.code !== 'ERR_MODULE_NOT_FOUND') throw error;
    process.stderr.write(`The build needs ${name} and other development dependencies. Type: npm ci --include=dev\n`);
    process.exit(1);
  });

const target = (source) => join(out, relative(root, source)).replace(/\.ts$/, '.js');
/** A change to the build outdates all that it has compiled. */
const buildChangedMs = statSync(fileURLToPath(import.meta.url)).mtimeMs;
const stale = (source) => {
  try {
    return statSync(target(source)).mtimeMs < Math.max(statSync(source).mtimeMs, buildChangedMs);
  } catch {
    return true;
  }
};
if (!ifNeeded) await removeFolder(out);
const work = ifNeeded ? sources.filter(stale) : sources;
const image = join(out, 'image');
if (work.length > 0) {
  // The image is removed first, so that the next build remakes it if this one is interrupted.
  if (work.some((source) => !isSpec(source) && !source.startsWith(join(root, 'test')))) await removeFolder(image);
  // A production image has no compiler: dist is built before and nothing is stale.
  const { transformFile } = await tool('@swc/core');
  const config = JSON.parse(readFileSync(join(root, '.swcrc'), 'utf8'));
  const one = async (source) => {
    const file = target(source);
    mkdirSync(dirname(file), { recursive: true });
    // Proto files are copied unchanged, for the gRPC server and for users.
    if (source.endsWith('.proto')) return copyFileSync(source, file);
    const { code, map } = await transformFile(source, {
      ...config,
      swcrc: false,
      filename: source,
      sourceFileName: specifier(file, source),
    }).catch((error) => {
      // The message shows the source's line. The compiler's own stack would only hide it.
      process.stderr.write(`${error.message.split('Stack backtrace:')[0]}\n`);
      process.exit(1);
    });
    const name = file.split(sep).pop();
    if (map) writeFileSync(`${file}.map`, map);
    writeFileSync(file, `${forJest(code, source, file)}\n//# sourceMappingURL=${name}.map\n`);
  };
  const queue = [...work];
  const worker = async () => {
    for (let source = queue.pop(); source; source = queue.pop()) await one(source);
  };
  await Promise.all(Array.from({ length: 8 }, worker));
  process.stderr.write(`compiled ${work.length} files\n`);
}

// The console is rebuilt when one of its files is newer than its page. An image without sources has it already.
const consolePage = join(out, 'console/index.html');
/** Lists the console's source files, for the notices. */
const consoleInputs = join(out, 'console-inputs.json');
const consoleIsStale = () => {
  if (!existsSync(consolePage) || !existsSync(consoleInputs)) return true;
  const built = statSync(consolePage).mtimeMs;
  return [...consoleFiles, join(root, 'docs/troubleshooting.md')].some((file) => statSync(file).mtimeMs > built);
};
if (existsSync(consoleFolder) && consoleIsStale()) {
  const { build } = await tool('vite');
  await removeFolder(image);
  const { output } = await build({ configFile: join(consoleFolder, 'vite.config.js'), logLevel: 'warn' });
  writeFileSync(consoleInputs, JSON.stringify(output.flatMap(({ moduleIds = [] }) => moduleIds)));
  process.stderr.write('built the console\n');
}

if (withSpecs) await bundleConsoleSpecs(await tool('esbuild'), consoleFiles.filter(isSpec));

// The image bundles the programs: a server then starts in about one second of CPU time, instead of four from 1,700 files.
// A clone that npm made for packing starts no server and needs no image.
if (sources.length > 0 && !existsSync(image) && !('_PACOTE_NO_PREPARE_' in process.env)) {
  await tool('esbuild');
  await import('./image.mjs');
}
