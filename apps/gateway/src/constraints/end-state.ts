import { TidelineError, isHiddenKey } from '#kernel';
import { conditionHolds } from '#maps';
import { rowReaderOf, type ConstrainedTopics } from '#views';
import {
  DEL_IF,
  GUARD,
  PUT_IF,
  decodeCondition,
  decodeGuard,
  decodeOp,
  type KeyCondition,
  type RecordInput,
} from '#wire';
import type { TopicWrite } from '../transactions/transaction-request.js';
import { effectOf } from '../service/writes/constrained-records.js';
import type { GuardedReads } from './guarded-reads.js';
import { entryName } from '../transactions/request-names.js';

/** The last thing that a request does to one entry. */
export interface Change {
  readonly topic: string;
  readonly key: Buffer;
  /** The index of that write in the request. */
  readonly index: number;
  readonly exists: boolean;
  /** The value as readers will get it. */
  readonly row: unknown;
  /** The index of the entry's last deletion, or null. */
  readonly deletedAt: number | null;
  /** True for a stored row that the request does not write, and in which its cascade sets a field to null. `index` is that of the cause. */
  readonly isOnlyNulled?: boolean;
}

/** The changes of a request, by the names of their entries. */
export type Changes = Map<string, Change>;

/** The conditions of one record, and the number of records behind it that they decide too. */
interface Conditions {
  readonly conditions: readonly KeyCondition[];
  readonly records: number;
}

const NO_CONDITIONS: Conditions = { conditions: [], records: 0 };

const conditionsOf = ({ key, op }: RecordInput): Conditions => {
  if (!key || op === undefined) return NO_CONDITIONS;
  const { name, args } = decodeOp(op);
  if (name === GUARD) return decodeGuard(args);
  if (name !== PUT_IF && name !== DEL_IF) return NO_CONDITIONS;
  return { conditions: [{ key: Buffer.from(key), condition: decodeCondition(args[0]) }], records: 0 };
};

/** A client sends the calls of a batch apart after this code. */
const undecidable = (topic: string): TidelineError =>
  new TidelineError(
    'request-too-large',
    `topic ${topic} has constraints, so a condition cannot depend on the expiry or offset that the same request gives a key: send two requests`,
  );

/**
 * Works out what a request leaves in the topics with constraints. Conditions within its records are decided by the view, later. They are
 * decided here too, and the guards of `reads` make sure that the view will find the same.
 * @throws (rejects) TidelineError `bad-request` · `request-too-large` · errors of a read
 */
export const changesOf = async (
  writes: readonly TopicWrite[],
  topics: ConstrainedTopics,
  reads: GuardedReads,
): Promise<Changes> => {
  const changes: Changes = new Map();
  /** The entries that a new expiry may have removed. */
  const expiring = new Set<string>();
  const holds = async (topic: string, { key, condition }: KeyCondition): Promise<boolean> => {
    if (condition.kind === 'version')
      throw new TidelineError('bad-request', `topic ${topic} has constraints, and takes no condition on a version`);
    const { entry, position } = await reads.get(topic, key);
    const own = changes.get(entryName(topic, key));
    const namesLater = condition.kind === 'offset' && condition.offset > position.offset;
    if (expiring.has(entryName(topic, key)) || (own !== undefined && namesLater)) throw undecidable(topic);
    if (own !== undefined) return condition.kind === (own.exists ? 'present' : 'absent');
    const isMet = conditionHolds(entry && { offset: entry.offset, version: entry.offset }, condition);
    // An entry never gets an earlier offset back, so such a failure needs no guard.
    if (condition.kind !== 'offset') reads.guardPresence(topic, key, entry);
    else if (isMet || namesLater) reads.guardOffset(topic, key, entry);
    return isMet;
  };
  const all = writes.map(({ topic, record }) => (topics.has(topic) ? conditionsOf(record) : NO_CONDITIONS));
  if (all.some(({ records }, index) => index + records >= writes.length))
    throw new TidelineError('bad-request', 'a guard covers more records than follow it');
  await Promise.all(all.flatMap(({ conditions }, i) => conditions.map(({ key }) => reads.get(writes[i].topic, key))));
  for (let index = 0; index < writes.length; index++) {
    const { topic, record } = writes[index];
    const constraints = topics.get(topic);
    if (constraints === undefined) continue;
    let isMet = true;
    for (const condition of all[index].conditions) isMet &&= await holds(topic, condition);
    if (!isMet) {
      index += all[index].records;
      continue;
    }
    const effect = effectOf(record);
    if (effect === 'none') continue;
    if (effect === 'clear')
      throw new TidelineError('bad-request', `topic ${topic} has constraints: clear it in a request of its own`);
    const key = Buffer.from(record.key!);
    const name = entryName(topic, key);
    if (effect === 'expiry' || effect === 'command') {
      expiring.add(name);
      continue;
    }
    const exists = effect === 'put';
    const isRow = exists && !isHiddenKey(key);
    const row = isRow ? rowReaderOf(constraints.declared)(key, Buffer.from(record.value!).toString()) : undefined;
    changes.set(name, {
      topic,
      key,
      index,
      exists,
      row,
      deletedAt: exists ? (changes.get(name)?.deletedAt ?? null) : index,
    });
    if (record.ttlMs === 0) expiring.add(name);
    else expiring.delete(name);
  }
  return changes;
};
