import { TidelineError } from '#kernel';
import { parsedValue, type OutputOf, type ValueTopic } from '#views';
import { atCaller } from '../caller-errors.js';
import type { RecordToAppend } from '../client-requests.js';
import { toBuffer } from '../record-inputs.js';
import { encodeValue, type WritableOf } from '../topic-records.js';
import { EditedValue } from '../unknown-fields.js';
import { callSynchronous, type KeyRounds, type RoundOptions, type RoundResult } from './key-rounds.js';
import type { Subject, Turn } from './key-rounds.js';

export type Change<Topic extends ValueTopic> = (
  value: OutputOf<Topic['value']> | null,
) => WritableOf<Topic['value']> | null | undefined;

export interface UpdateOptions extends RoundOptions {
  /** A new time to live, ms from the log time of the write. Default: an entry keeps its expiry, unless the topic has an idle limit. */
  readonly ttlMs?: number;
}

export interface Updated<Topic extends ValueTopic> extends RoundResult {
  /** The value after the call; null if there is no entry. */
  readonly value: OutputOf<Topic['value']> | null;
}

/** The entry between two calls of a round. */
interface Stored {
  readonly bytes: Buffer | null;
  /** The expiry that the entry had before the round. */
  readonly expiresAt?: number | null;
  /** The time to live that an earlier call of the round gave it. */
  readonly ttlMs?: number | undefined;
}

const subjectOf = (owner: ValueTopic, key: string): Subject<Stored> => ({
  owner,
  topic: owner.name,
  key,
  read: (_client, { view }, entry) => {
    if (view.kind === 'none') throw new TidelineError('bad-request', `update needs the view of topic ${owner.name}`);
    // Under an idle limit the entry's expiry may be that limit, which the write must renew.
    return { bytes: entry?.value ?? null, expiresAt: view.maxIdleMs === null ? (entry?.expiresAt ?? null) : null };
  },
});

/** See `TypedValues.update`. */
export const update = <Topic extends ValueTopic>(
  rounds: KeyRounds,
  { topic, key }: { readonly topic: Topic; readonly key: string },
  change: Change<Topic>,
  options: UpdateOptions,
): Promise<Updated<Topic>> => {
  const name = { key, type: null };
  const valueOf = ({ bytes }: Stored): Updated<Topic>['value'] => bytes && parsedValue(topic, name, bytes);
  const run = (before: Stored): Turn<Stored> => {
    const edited = before.bytes && new EditedValue(topic, name, before.bytes);
    const value = edited && edited.value;
    const next = callSynchronous('update', () => change(value));
    if (next === undefined || (next === null && before.bytes === null)) return { records: [], state: before };
    if (next === null) return { records: [{ key, value: null }], state: { bytes: null } };
    const stored = edited?.encode(next) ?? encodeValue(topic, name, next).stored;
    const ttlMs = options.ttlMs ?? before.ttlMs;
    const expiresAt = ttlMs === undefined ? (before.expiresAt ?? null) : null;
    const after: RecordToAppend[] = expiresAt === null ? [] : [{ key, op: { name: 'pexpireat', args: [expiresAt] } }];
    const put = { key, value: stored, ...(ttlMs !== undefined && { ttlMs }) };
    return { records: [put], after, state: { bytes: toBuffer(stored.bytes), expiresAt, ttlMs } };
  };
  return rounds
    .call(subjectOf(topic, key), run, options)
    .then(({ state, ...result }) => ({ value: valueOf(state), ...result }), atCaller);
};
