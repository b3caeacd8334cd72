// Compiles apps, libs and test from TypeScript to dist with SWC (types are checked by `npm run check`).
// `--if-needed` compiles only the files that are newer than what was compiled from them. `--specs` compiles the specs too.
import {
  copyFileSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
  existsSync,
} from 'node:fs';
import { dirname, join, relative, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { bundleConsoleSpecs, forJest, isSpec } from './specs.mjs';

const root = join(dirname(fileURLToPath(import.meta.url)), '..', '..', '..');
const ifNeeded = process.argv.includes('--if-needed');
const withSpecs = process.argv.includes('--specs');
const out = join(root, 'dist');
const consoleFolder = join(root, 'apps/console');
const sources = [];
const walk = (dir) => {
  for (const entry of readdirSync(dir, { withFileTypes: true })) {
    const path = join(dir, entry.name);
    if (entry.isDirectory()) {
      // The console is built by vite.
      if (path !== consoleFolder) walk(path);
    } else if (isSpec(path) ? withSpecs : /(?<!\.d)\.(ts|proto)$/.test(entry.name)) sources.push(path);
  }
};
for (const top of ['libs', 'apps', 'test']) if (existsSync(join(root, top))) walk(join(root, top));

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
if (!ifNeeded) rmSync(out, { recursive: true, force: true });
const work = ifNeeded ? sources.filter(stale) : sources;
const image = join(out, 'image');
if (work.length > 0) {
  // The image is removed first, so that the next build remakes it if this one is interrupted.
  if (work.some((source) => !isSpec(source) && !source.startsWith(join(root, 'test'))))
    rmSync(image, { recursive: true, force: true });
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
      sourceFileName: source,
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
  const files = readdirSync(consoleFolder, { recursive: true, withFileTypes: true });
  return files.some((file) => file.isFile() && statSync(join(file.parentPath ?? file.path, file.name)).mtimeMs > built);
};
if (existsSync(consoleFolder) && consoleIsStale()) {
  const { build } = await tool('vite');
  const { output } = await build({ configFile: join(consoleFolder, 'vite.config.js'), logLevel: 'warn' });
  writeFileSync(consoleInputs, JSON.stringify(output.flatMap(({ moduleIds = [] }) => moduleIds)));
  rmSync(image, { recursive: true, force: true });
  process.stderr.write('built the console\n');
}

if (withSpecs) await bundleConsoleSpecs(await tool('esbuild'));

// The image bundles the programs: a server then starts in about one second of CPU time, instead of four from 1,700 files.
// A clone that npm made for packing starts no server and needs no image.
if (sources.length > 0 && !existsSync(image) && !('_PACOTE_NO_PREPARE_' in process.env)) {
  await tool('esbuild');
  await import('./image.mjs');
}
