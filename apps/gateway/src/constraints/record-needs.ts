import type { RecordNeeds } from '#client/internal';
import { TidelineError, isHiddenKey } from '#kernel';
import { formOfValues, heldFormIn, parentKeyIn, rowReaderOf, valuesIn, type Unique } from '#views';
import { DEL_IF, GUARD, PUT_IF, decodeOp, type RecordInput } from '#wire';
import { effectOf } from '../service/writes/constrained-records.js';
import { digestOf } from '../transactions/request-names.js';
import type { Judged } from './cascade.js';
import type { Change } from './end-state.js';
import { HOLDERS_MAX, conditionsOf, foreignParent, missingParent } from './violations.js';

const CONDITIONAL: ReadonlySet<string> = new Set([DEL_IF, GUARD, PUT_IF]);

type Claim = RecordNeeds['claims'][number];

const base64Of = (key: Buffer | string): string => Buffer.from(key).toString('base64');

const knownEffectOf = (record: RecordInput): RecordNeeds['effect'] => {
  const { key, op } = record;
  if (!key || (op !== undefined && CONDITIONAL.has(decodeOp(op).name))) return 'unknown';
  const effect = effectOf(record);
  return !isHiddenKey(key) && (effect === 'put' || effect === 'delete') ? effect : 'none';
};

/** Returns the stored row of a key as readers get it, or undefined. */
const storedRow = async ({ topics, reads }: Judged, topic: string, key: Buffer): Promise<unknown> => {
  const { entry } = await reads.get(topic, key);
  return entry ? rowReaderOf(topics.get(topic)!.declared)(key, entry.value.toString()) : undefined;
};

/** Looks for the parents of a row. `isForbidden` is true if the user may not name one of them. */
const parentsOf = async (
  judged: Judged,
  change: Change,
): Promise<Pick<RecordNeeds, 'parents'> & { readonly isForbidden: boolean }> => {
  const parents: RecordNeeds['parents'][number][] = [];
  let isForbidden = false;
  for (const reference of judged.topics.get(change.topic)!.parents) {
    const { field, parent } = reference;
    const key = parentKeyIn(change.row, field);
    if (key === null) continue;
    const mayName = judged.user.mayNameKey(parent, Buffer.from(key));
    const violations = await (mayName ? missingParent : foreignParent)(judged, { ...reference, change, key });
    const problem = violations.at(0)?.error.message ?? null;
    isForbidden ||= !mayName && problem !== null;
    parents.push({ field, key: base64Of(key), isOwn: parent === change.topic, problem });
  }
  return { parents, isForbidden };
};

/** Returns the claims that the puts make in one `unique`, by the index of their record. */
const claimsOf = async (judged: Judged, puts: readonly Change[], unique: Unique): Promise<Map<number, Claim>> => {
  if (puts.length === 0) return new Map();
  const [{ topic }, { user, reads }, field] = [puts[0], judged, unique.fields.join(', ')];
  const claims = puts.flatMap((change) => {
    const values = valuesIn(change.row, unique, change.key);
    return values === null ? [] : { change, values, form: formOfValues(values) };
  });
  const found = await Promise.all(
    conditionsOf(unique, claims).map((where) => reads.matches(topic, where, puts.length + HOLDERS_MAX)),
  );
  if (!found.every(({ areAll }) => areAll))
    throw new TidelineError('not-ready', `too many entries of topic ${topic} share values of ${field} to check more`);
  const holders = new Map<string | null, Buffer[]>();
  const noteHolder = async (key: Buffer): Promise<void> => {
    const form = heldFormIn(await storedRow(judged, topic, key), unique, key);
    holders.set(form, [...(holders.get(form) ?? []), key]);
  };
  await Promise.all(found.flatMap(({ keys }) => keys).map(noteHolder));
  return new Map(
    claims.map(({ change, form }) => {
      const keys = holders.get(form) ?? [];
      // A write may keep its entry's value, even if another entry has had that value too since before the constraint.
      const others = keys.some((key) => key.equals(change.key)) ? [] : keys;
      const named = others.map((key) => (user.mayReadKey(topic, key) ? base64Of(key) : null));
      return [change.index, { field, digest: digestOf(JSON.stringify([unique, form])), holders: named }];
    }),
  );
};

/**
 * Tells what a topic's constraints ask of each record, so that an import can check and order a whole file before it writes. Only a node can
 * tell this, since constraints see a value after the schema's defaults and conversions. The user learns what refused writes would reveal.
 * @throws (rejects) TidelineError `not-ready` · errors of a read
 */
export const needsOf = async (
  judged: Judged,
  topic: string,
  records: readonly RecordInput[],
): Promise<RecordNeeds[]> => {
  const { declared, unique, parents: references } = judged.topics.get(topic)!;
  const effects = records.map(knownEffectOf);
  const changes = records.map((record, index): Change => {
    const [key, exists] = [Buffer.from(record.key ?? []), effects[index] === 'put'];
    const row = exists ? rowReaderOf(declared)(key, Buffer.from(record.value!).toString()) : undefined;
    return { topic, key, index, exists, row, deletedAt: null };
  });
  const named = await Promise.all(changes.map((change) => parentsOf(judged, change)));
  // The holder of a unique value would tell that another row has the parent that this user may not name.
  const puts = changes.filter(({ exists, index }) => exists && !named[index].isForbidden);
  const claims = await Promise.all(unique.map((each) => claimsOf(judged, puts, each)));
  const ownFields = references.filter(({ parent }) => parent === topic).map(({ field }) => field);
  const needsOfChange = async (change: Change): Promise<RecordNeeds> => {
    const { index, key } = change;
    const changesValue = effects[index] === 'put' || effects[index] === 'delete';
    const mayMove = changesValue && ownFields.length > 0 && judged.user.mayReadKey(topic, key);
    const former = mayMove ? await storedRow(judged, topic, key) : undefined;
    return {
      effect: effects[index],
      claims: claims.flatMap((each) => each.get(index) ?? []),
      parents: named[index].parents,
      formerParents: ownFields.flatMap((field) => parentKeyIn(former, field) ?? []).map(base64Of),
    };
  };
  return Promise.all(changes.map(needsOfChange));
};
