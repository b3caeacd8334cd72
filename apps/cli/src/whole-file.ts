import { open, rename, rm, type FileHandle } from 'node:fs/promises';

/** Writes a file atomically: it gets its name only when it is complete and synced. */
export const writeWholeFile = async (file: string, write: (out: FileHandle) => Promise<void>): Promise<void> => {
  const temporary = `${file}.part`;
  const out = await open(temporary, 'w');
  try {
    await write(out);
    await out.sync();
    await out.close();
    await rename(temporary, file);
  } catch (error) {
    await out.close().catch(() => undefined);
    await rm(temporary, { force: true });
    throw error;
  }
};
