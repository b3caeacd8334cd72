// npm runs this at the end of `npm ci` in a checkout, and in a clone of a git URL before packing it. Only the clone has this variable.
if ('_PACOTE_NO_PREPARE_' in process.env) await import('./package.mjs');
