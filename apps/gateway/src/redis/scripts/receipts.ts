import { ByteReader, ByteWriter, TidelineError, hiddenKey, ownerIn, writeU32, type Rng } from '#kernel';
import { writeReply, type Reply, type RespVersion } from '#redis';
import type { ScriptIdentity } from '#wire';
import { errorReply } from '../errors.js';

/*
 * A receipt proves that a script has taken effect, and has its reply. It is a hidden entry that is written in the same transaction as the
 * script's changes, so of all attempts with one identity only the first to commit has an effect.
 *
 *     receipt = u64 number of the script · u8 form (0 one reply · 1 the items of a list · 2 too long) · (u32 length · RESP bytes)…
 *
 * A gateway uses a key for one script after the other. Receipts therefore take memory by the scripts in flight, not by their rate.
 */

/** A receipt outlasts every attempt of its script by far, unless a gateway stands still. Lost time does not age it. See `mayHaveExpired`. */
export const RECEIPT_TTL_MS = 10 * 60_000;
/**
 * A receipt keeps a reply up to this size. A repeated script gets `UNKNOWN` if its reply was longer. So it does if its database was split
 * during the failover, or if its receipt may have expired.
 */
const REPLY_BYTES_MAX = 256 * 1024;
/** The most unused keys that a gateway remembers for one partition. */
const FREE_KEYS_MAX = 1024;

const [ONE, ITEMS, TOO_LONG] = [0, 1, 2];
const HEAD_BYTES = 9;

const REPLY_LOST = `UNKNOWN the script has taken effect, but its reply of over ${REPLY_BYTES_MAX} bytes was lost in a failover`;

/** The items of a list are kept apart, because EXEC puts the replies of other commands between them. */
export const receiptOf = ({ number }: ScriptIdentity, reply: Reply, version: RespVersion): Buffer => {
  const writer = new ByteWriter(128).u64(number).u8(reply.tag === 'list' ? ITEMS : ONE);
  for (const part of reply.tag === 'list' ? reply.value : [reply]) {
    const start = writer.u32(0).position;
    writeReply(writer, part, version);
    writeU32(writer.buffer, start - 4, writer.position - start);
    if (writer.position > REPLY_BYTES_MAX) return new ByteWriter(HEAD_BYTES).u64(number).u8(TOO_LONG).finish();
  }
  return writer.finish();
};

/** Returns the script's reply, or null if the receipt is that of an earlier script. Nobody waits for an attempt that finds a later one's. */
export const replyIn = (receipt: Buffer, { number }: ScriptIdentity): Reply | null => {
  const reader = new ByteReader(receipt);
  if (reader.u64() < number) return null;
  const form = reader.u8();
  const parts: Reply[] = [];
  while (reader.remaining > 0) parts.push({ tag: 'raw', value: reader.bytes(reader.u32()) });
  if (form === TOO_LONG) return errorReply(REPLY_LOST);
  return form === ITEMS ? { tag: 'list', value: parts } : parts[0];
};

/** Whether another attempt may have left a receipt that has expired by this log time. A missing receipt then proves nothing. */
export const mayHaveExpired = ({ sentAfter }: ScriptIdentity, logTime: number): boolean =>
  sentAfter > 0 && logTime >= sentAfter + RECEIPT_TTL_MS;

/**
 * Returns the reply of an attempt that must not run, since its receipt may have expired.
 * @throws TidelineError `not-ready` for a first attempt, which its gateway then sends again with a new identity if it still waits
 */
export const expiredReply = ({ isRepeated }: ScriptIdentity): Reply => {
  const why = `the cluster's time has moved on by ${RECEIPT_TTL_MS / 60_000} minutes since the script was sent`;
  if (isRepeated) return errorReply(`UNKNOWN ${why}, and nothing tells any more whether it has taken effect`);
  throw new TidelineError('not-ready', why, { details: { isScriptOld: true } });
};

/** Returns a hidden key of the partition that nobody else has. */
export const newScriptKey = (rng: Rng, partition: number, partitions: number): Buffer => {
  const id = new ByteWriter(16).u32(rng.nextU32()).u32(rng.nextU32()).u32(rng.nextU32()).u32(rng.nextU32());
  return hiddenKey('scripts', ownerIn(partition, partitions), id.finish());
};

/** Gives identities to the scripts of one gateway's clients. */
export class ScriptIdentities {
  private lastNumber = 0;
  /** The keys that no script uses, by `partition/partitions`. */
  private readonly free = new Map<string, Buffer[]>();

  constructor(private readonly rng: Rng) {}

  take(partition: number, partitions: number, sentAfter: number): ScriptIdentity {
    const key = this.freeKeysOf(partition, partitions).pop() ?? newScriptKey(this.rng, partition, partitions);
    return { key, number: ++this.lastNumber, isRepeated: false, sentAfter };
  }

  /** Lets another script use the key. No attempt with this identity may still be under way. */
  release({ key }: ScriptIdentity, partition: number, partitions: number): void {
    const free = this.freeKeysOf(partition, partitions);
    if (free.length < FREE_KEYS_MAX) free.push(key);
  }

  private freeKeysOf(partition: number, partitions: number): Buffer[] {
    const place = `${partition}/${partitions}`;
    let free = this.free.get(place);
    if (free === undefined) this.free.set(place, (free = []));
    return free;
  }
}
