import { Observable, type MonoTypeOperatorFunction } from 'rxjs';
import type { RequestMemory } from './request-memory.js';

/**
 * Counts the chunks of a tail or a watch from their arrival until their reader releases them. The stream fails with `overloaded` if the
 * budget drops it. Readers at the head of a log get the same buffers, which `bufferOf` tells.
 */
export const heldIn =
  <Chunk extends { release(): void }>(
    memory: RequestMemory,
    bytesOf: (chunk: Chunk) => number,
    bufferOf: (chunk: Chunk) => ArrayBufferLike | undefined = () => undefined,
  ): MonoTypeOperatorFunction<Chunk> =>
  (chunks) =>
    new Observable((subscriber) => {
      const held = new Map<Chunk, number>();
      const answerBytes = (seen: Set<ArrayBufferLike>): number => {
        let sum = 0;
        for (const [chunk, bytes] of held) {
          const buffer = bufferOf(chunk);
          if (buffer !== undefined && seen.has(buffer)) continue;
          if (buffer !== undefined) seen.add(buffer);
          sum += bytes;
        }
        return sum;
      };
      subscriber.add(memory.track({ answerBytes, drop: (error) => subscriber.error(error) }));
      return chunks.subscribe({
        next: (chunk) => {
          const bytes = bytesOf(chunk);
          held.set(chunk, bytes);
          const release = (): void => {
            held.delete(chunk);
            chunk.release();
          };
          subscriber.next({ ...chunk, release });
          memory.note(bytes);
        },
        error: (error: unknown) => subscriber.error(error),
        complete: () => subscriber.complete(),
      });
    });
