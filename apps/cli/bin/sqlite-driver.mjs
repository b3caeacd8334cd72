// The install script of SQLite's driver compiles or fetches its addon. We run that script ourselves, because npm prompts users about the
// scripts of dependencies, and later versions of npm run none of them.
import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = join(dirname(fileURLToPath(import.meta.url)), '..', '..', '..');
const folder = join(root, 'node_modules/better-sqlite3');

const isUsable = () => {
  try {
    const Database = createRequire(import.meta.url)('better-sqlite3');
    new Database(':memory:').close();
    return true;
  } catch {
    return false;
  }
};

const compiled = async () => {
  if (!isUsable()) {
    const npm = process.env.npm_execpath;
    const [program, ...first] = npm ? [process.execPath, npm] : ['npm'];
    // SQLite's makers compile with -O2, which takes two thirds of the time of the -O3 that the driver asks for.
    const env = { JOBS: 'max', CFLAGS: '-O2', CXXFLAGS: '-O2', ...process.env };
    const script = spawn(program, [...first, 'run', 'install'], { cwd: folder, env, stdio: 'inherit' });
    const code = await new Promise((resolve, reject) => script.on('error', reject).on('exit', resolve));
    if (code !== 0) throw new Error(`SQLite's driver cannot be compiled: its script ended with ${code}`);
  }
  return join(folder, 'build/Release/better_sqlite3.node');
};

let driver = null;
/** Resolves with the path of a working addon. Concurrent callers, the package and the image, share one compilation. */
export const sqliteDriver = () => (driver ??= compiled());

/** False in an image, and after `npm install --omit=dev`. */
export const isDriverInstalled = () => existsSync(folder);
