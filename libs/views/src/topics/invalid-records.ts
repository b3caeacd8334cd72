import { TidelineError, isViolation, type ErrorCode } from '#kernel';

/*
 * The refusal of a batch that several callers share. It is the error of the first invalid record, and its details list the others too:
 *
 *     records = [index in the batch, message, details and code of that record's error]…
 */

/** An error's details are dropped beyond 16 KiB. Invalid records that do not fit are found when the rest is sent again. */
const LISTED_BYTES_MAX = 10 * 1024;
const KEY_CHARS_MAX = 256;

type Listed = readonly [index: number, message: string, details: TidelineError['details'], code?: ErrorCode];

export class InvalidRecords {
  private readonly listed: Listed[] = [];
  private bytes = 0;

  /** Returns false if there is no room for the record, nor for later ones. */
  add(index: number, { code, message, details }: TidelineError): boolean {
    const key = (details['key'] as string | null)?.slice(0, KEY_CHARS_MAX) ?? null;
    const plain = [index, message, { ...details, key }] as const;
    const listed: Listed = code === 'invalid-value' ? plain : [...plain, code];
    this.bytes += Buffer.byteLength(JSON.stringify(listed));
    if (this.listed.length > 0 && this.bytes > LISTED_BYTES_MAX) return false;
    this.listed.push(listed);
    return true;
  }

  /** The batch's error; null if no record is invalid. */
  get error(): TidelineError | null {
    if (this.listed.length === 0) return null;
    const [, message, details, code = 'invalid-value'] = this.listed[0];
    return new TidelineError(code, message, { details: { ...details, records: this.listed } });
  }
}

/** Returns the error of each record for which a batch was refused, by the record's index. It is empty for any other error. */
export const errorsOfRecords = ({ code, outcome, details }: TidelineError): ReadonlyMap<number, TidelineError> => {
  const isListing = outcome === 'rejected' && (code === 'invalid-value' || isViolation(code));
  const listed = isListing ? (details['records'] as Listed[] | undefined) : [];
  return new Map(
    listed?.map(([index, message, own, ownCode = 'invalid-value']) => [
      index,
      new TidelineError(ownCode, message, { details: own }),
    ]),
  );
};
