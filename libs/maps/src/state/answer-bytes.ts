import { resultBytes } from '#wire';
import type { ApplyResult, Entry } from './entries.js';

/** The members that give the answers of reads their size. */
interface SizedAnswer {
  readonly entry?: Entry | null;
  readonly entries?: readonly Entry[];
  readonly found?: Buffer;
  readonly results?: readonly ApplyResult[];
}

/** Returns the bytes of the values in the answer to any read of a view. */
export const answerBytesOf = (answer: object): number => {
  const { entry, entries = [], found, results = [] }: SizedAnswer = answer;
  let bytes = (entry?.value.length ?? 0) + (found?.length ?? 0);
  for (const { key, value } of entries) bytes += key.length + value.length;
  for (const result of results) if (result.ok && result.value !== null) bytes += resultBytes(result.value);
  return bytes;
};

/** Whether a view has left commands unanswered, because the earlier ones took all the bytes or the time that one answer may. */
export const isCutShort = ({ results }: SizedAnswer): boolean => results?.at(-1)?.code === 'request-too-large';
