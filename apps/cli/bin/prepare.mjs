// npm runs this after installing dependencies: at the end of `npm ci` in a checkout, and in a clone of a git URL before packing it.
// The script is `postprepare`, because npm warns users who install a package with a `prepare` script from git.
import { isDriverInstalled, sqliteDriver } from './sqlite-driver.mjs';

// npm sets this variable in a clone.
if ('_PACOTE_NO_PREPARE_' in process.env) await import('./package.mjs');
else if (isDriverInstalled()) await sqliteDriver();
