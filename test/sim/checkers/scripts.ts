import { partitionOf } from '#kernel';
import type { Entry } from '#maps';
import { RECEIPT_TTL_MS } from '../../../apps/gateway/src/redis/scripts/receipts.js';
import { readElements, readStream } from '../../../libs/maps/src/testing/index.js';
import { must } from '../violation.js';

/** The prefix of the keys that only scripts write. */
export const SCRIPTED_PREFIX = 's.';
export const SHELVES = ['shelf a', 'shelf b'] as const;

const FAILOVER = /^-(UNKNOWN|LOADING|CLUSTERDOWN)/;
/** A region out of reach, a full or damaged disk and lasting conflicts end a script at once, also one whose outcome is in doubt. */
const NO_FAILOVER = /cannot be reached from here| full\b|damaged|changed by others/;
const EXPIRED = /^-UNKNOWN the cluster's time has moved on/;

/**
 * 42: a script takes effect once, atomically, and alike on every host. Each script increments a counter, adds its name and number
 * to a stream, and adds its name to a list ("shelf"). So the stream has all numbers in order, and the shelves agree with it.
 * A script that only reads the counter sees all scripts that were answered before it was sent.
 */
export class ScriptsChecker {
  taken = 0;
  /** Replies by script name. A script without a reply may or may not have taken effect. */
  private readonly replies = new Map<string, { readonly partition: number; readonly reply: string }>();

  /** The highest number among the replies, by partition. */
  private readonly counts = new Map<number, number>();

  constructor(private readonly partitions: number) {}

  countOf(partition: number): number {
    return this.counts.get(partition) ?? 0;
  }

  /**
   * 71: a script that has an identity is repeated while nodes are away, and gets no error of a failover. Clients give up long before
   * the repetitions end. A reply that names an expired receipt is true only if the partition's log time has spanned the life of one.
   */
  replied(reply: string, logTimeSpanMs: () => number): void {
    const isTrue = EXPIRED.test(reply)
      ? logTimeSpanMs() >= RECEIPT_TTL_MS
      : !FAILOVER.test(reply) || NO_FAILOVER.test(reply);
    must(isTrue, 71, () => `a script was answered with ${reply.trim()}`);
  }

  read(partition: number, countBefore: number, reply: string): void {
    if (reply.startsWith('-')) return;
    const count = Number(reply.split('\r\n')[1]);
    must(
      count >= countBefore,
      42,
      () => `a script has read ${count} in partition ${partition} after ${countBefore} was answered`,
    );
  }

  answered(partition: number, name: string, reply: string): void {
    if (reply.startsWith(':')) {
      this.taken++;
      this.counts.set(partition, Math.max(this.countOf(partition), Number(reply.slice(1))));
    }
    this.replies.set(name, { partition, reply: reply.trim() });
  }

  /** Checks the scripts' entries on a host that has applied the whole log. */
  entries(node: number, partition: number, entries: readonly Entry[]): void {
    const place = `partition ${partition} on node ${node}`;
    const found = new Map<string, Entry>();
    for (const entry of entries) {
      const key = entry.key.toString('latin1');
      must(
        partitionOf(entry.key, this.partitions) === partition,
        42,
        () => `${key} is in ${place}, where it is not looked for`,
      );
      found.set(key.slice(SCRIPTED_PREFIX.length, key.lastIndexOf('.')), entry);
    }
    const stream = found.get('stream');
    const noted = stream === undefined ? [] : readStream(stream.value);
    const names = noted.map(([name]) => name);
    must(
      noted.every(([, number], i) => Number(number) === i + 1) &&
        Number(found.get('count')?.value.toString('latin1') ?? 0) === noted.length,
      42,
      () => `scripts have counted to ${String(found.get('count')?.value)} in ${place}, and noted ${noted.join(' · ')}`,
    );
    const shelves = SHELVES.map((shelf) => (found.has(shelf) ? readElements(found.get(shelf)!.value) : []));
    const onShelf = shelves.map((shelf) => new Set(shelf));
    must(
      new Set(names).size === names.length &&
        shelves.flat().length === names.length &&
        shelves.every((shelf, i) => shelf.join() === names.filter((name) => onShelf[i].has(name)).join()),
      42,
      () => `scripts have noted ${names.join(' ')} in ${place}, and have put ${shelves.join(' and ')} on the shelves`,
    );
    for (const [name, { partition: written, reply }] of this.replies) {
      if (written !== partition || reply.startsWith('-UNKNOWN')) continue;
      const number = names.indexOf(name) + 1;
      must(
        reply === `:${number}` || (number === 0 && reply.startsWith('-')),
        42,
        () => `script ${name} was answered with ${reply}, and has number ${number} in ${place}`,
      );
    }
  }
}
