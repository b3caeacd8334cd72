import { isTidelineError, revealed } from '#kernel';
import {
  acceptedValue,
  checkIndexable,
  checkNotGenerated,
  earlierFieldsTestOf,
  followsPostgres,
  withinSchemas,
  type DeclaredTopic,
} from '#views';
import { tryConstraints } from './constraint-trial.js';
import { rowFilterOf } from './filters/row-filter.js';
import type { DeclaringCluster } from './old-instances.js';
import { walkStoredValues, type StoredKind, type StoredValue, type StoringCluster } from './stored-values.js';

export type DataScope = 'all' | 'entries';

/** The effect of a release on some of a topic's entries or records. */
export interface DataFinding {
  readonly topic: string;
  readonly stored: StoredKind;
  readonly action:
    | 'do not fit'
    | 'differ at each read'
    | 'cannot be written back'
    | 'cannot be updated'
    | 'break a constraint'
    | 'fail in postgres.where'
    | 'are skipped'
    | 'are of an earlier declaration'
    | 'not read';
  /** The values that this is about, among `of` that were read. It is 0 for `not read`. */
  readonly count: number;
  readonly of: number;
  /** The first of them with its problem, or the reason why not all were read. */
  readonly note: string;
}

export interface DataTrial {
  readonly findings: readonly DataFinding[];
  /** The numbers of the values that were read. */
  readonly entries: number;
  readonly records: number;
}

interface TrialOptions {
  readonly scope: DataScope;
  /** Gets each value that was read, for further trials. */
  readonly visit?: (declared: DeclaredTopic, value: StoredValue) => void;
}

type Problem = Pick<DataFinding, 'action' | 'note'>;

const TYPE_CHARS_MAX = 128;
const KEY_CHARS_MAX = 128;
/** The most entries that cannot be updated and are named. Each has to be corrected by hand. */
const KEYS_SHOWN = 10;

const noteOf = ({ message }: Error): string => message.replace(/^topic [^,:]*[,:] /, '');

/** A table snapshot replaces the entries of a followed topic, but its earlier records stay in the log. That stops no release, since most teams read only the entries. */
const earlierRecordOf = (error: Error): Problem => ({
  action: 'are of an earlier declaration',
  note: `${noteOf(error)}. The entries get the new form, but a consumer or a view of events that reads these records fails. If you have such a reader, give the field a default`,
});

const problemOf = (declared: DeclaredTopic, value: StoredValue): Problem | null => {
  if (value.outcome === 'unfit') return { action: 'do not fit', note: noteOf(value.error) };
  if (value.outcome === 'undeclared') {
    const type = JSON.stringify(value.type?.slice(0, TYPE_CHARS_MAX) ?? null);
    return { action: 'are skipped', note: `event ${type}: the topic declares no such type` };
  }
  try {
    checkNotGenerated(declared, value, value.bytes, value.reading);
  } catch (error) {
    if (!isTidelineError(error, 'invalid-value')) throw error;
    return { action: 'differ at each read', note: noteOf(error) };
  }
  try {
    const isWritten = value.record === null && declared.check === 'node' && !followsPostgres(declared);
    if (isWritten) checkIndexable(declared, value, value.reading.output);
  } catch (error) {
    if (!isTidelineError(error, 'invalid-value')) throw error;
    return { action: 'cannot be updated', note: noteOf(error) };
  }
  if (declared.upgrade === undefined) return null;
  try {
    // An upgrade that spoils values of the present form would refuse the release's own writes.
    const { output } = value.reading;
    withinSchemas(declared, value, () => acceptedValue(declared, value, JSON.parse(JSON.stringify(output) ?? 'null')));
    return null;
  } catch (error) {
    if (!isTidelineError(error, 'invalid-value')) throw error;
    return { action: 'cannot be written back', note: noteOf(error) };
  }
};

/** Returns whether an entry outlasts the copy that a changed `postgres.where` causes. Records stay in the log whatever the filter says. */
const filterResultOf = (declared: DeclaredTopic, { outcome, record, key, bytes }: StoredValue): boolean | Problem => {
  if (outcome !== 'parsed' || record !== null) return true;
  const result = rowFilterOf(declared)?.test(String(key), bytes.toString()) ?? true;
  return typeof result === 'boolean' ? result : { action: 'fail in postgres.where', note: revealed(result.problem) };
};

/** Returns the JSON Schema that the nodes have for a followed table, or null. OldInstances reports it if they do not tell. */
const runningSchemaOf = async (cluster: Partial<DeclaringCluster>, declared: DeclaredTopic): Promise<object | null> => {
  if (declared.postgres?.table === undefined) return null;
  const running = await cluster.declaration?.(declared.name).catch(() => null);
  return running?.schemas.find(({ type }) => type === null)?.jsonSchema ?? null;
};

/** Parses the stored data of these topics, and counts what their readers will fail on, with one example of each kind. */
export const tryOnStoredData = async (
  cluster: StoringCluster & Partial<DeclaringCluster>,
  topics: readonly DeclaredTopic[],
  { scope, visit }: TrialOptions,
): Promise<DataTrial> => {
  const findings: DataFinding[] = [];
  const totals = { entries: 0, records: 0 };
  for (const declared of topics) {
    const isOfEarlierFields = earlierFieldsTestOf(declared, await runningSchemaOf(cluster, declared));
    for (const stored of scope === 'all' ? (['entries', 'records'] as const) : [scope]) {
      const found = new Map<Problem['action'], { count: number; note: string }>();
      let of = 0;
      const unread = await walkStoredValues(cluster, declared, stored, (value) => {
        const isEarlier =
          value.outcome === 'unfit' && isOfEarlierFields(value.bytes, { isEntry: stored === 'entries' });
        if (isEarlier && stored === 'entries') return;
        const filtered = filterResultOf(declared, value);
        if (filtered === false) return;
        of++;
        const problem = isEarlier
          ? earlierRecordOf(value.error)
          : filtered === true
            ? problemOf(declared, value)
            : filtered;
        if (filtered === true && !isEarlier) visit?.(declared, value);
        if (problem === null) return;
        const place =
          value.record === null ? '' : `partition ${value.record.partition}, offset ${value.record.offset}, `;
        if (!found.has(problem.action)) found.set(problem.action, { count: 0, note: place + problem.note });
        const all = found.get(problem.action)!;
        if (++all.count > 1 && all.count <= KEYS_SHOWN && problem.action === 'cannot be updated')
          all.note += `${all.count === 2 ? '; also' : ','} ${JSON.stringify(String(value.key).slice(0, KEY_CHARS_MAX))}`;
      });
      if (unread !== null) found.set('not read', { count: 0, note: unread });
      for (const [action, { count, note }] of found)
        findings.push({ topic: declared.name, stored, action, count, of, note });
      totals[stored] += of;
    }
  }
  return { findings: [...findings, ...(await tryConstraints(cluster, topics))], ...totals };
};
