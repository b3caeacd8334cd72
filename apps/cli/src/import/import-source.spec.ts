import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { ImportSource } from './import-source.js';

test('standard input is refused with the variable to set if the temporary folder cannot be written', async () => {
  const variable = process.platform === 'win32' ? 'TEMP' : 'TMPDIR';
  const before = process.env[variable];
  process.env[variable] = join(import.meta.dirname, 'missing');
  try {
    await expect(ImportSource.open('-')).rejects.toThrow(/^standard input cannot be copied .*missing.* Set TMPDIR/);
  } finally {
    if (before === undefined) delete process.env[variable];
    else process.env[variable] = before;
  }
});
