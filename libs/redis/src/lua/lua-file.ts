import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';

/** Lua 5.1.5, compiled to WebAssembly. A bundle has the file's bytes in place of this module (apps/package/build/bundle.mjs). */
export const LUA_FILE: Uint8Array = readFileSync(
  createRequire(import.meta.url).resolve('wasmoon-lua5.1/dist/liblua5.1.wasm'),
);
