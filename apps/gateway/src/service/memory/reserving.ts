import type { RequestMemory, Reservation } from './request-memory.js';

/** Runs an operation that may reserve memory for its answer. The reservation ends with it, since the door then holds the answer. */
export const reserving = async <Result>(
  memory: RequestMemory,
  run: (reserve: (bytes: number) => Promise<void>) => Promise<Result> | Result,
): Promise<Result> => {
  let reservation = null as Reservation | null;
  try {
    return await run(async (bytes) => {
      reservation?.release();
      reservation = await memory.reserve(bytes);
    });
  } finally {
    reservation?.release(reservation.bytes);
  }
};
