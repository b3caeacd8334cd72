import type { OfflineLog } from '#replica';
import { asLogTime } from '#kernel';
import { ViewState } from '#maps';
import { encodeBatch, encodeOp, type RecordInput, type Result } from '#wire';
import type { BackupFolder } from '../format/backup-files.js';
import { MapReplay, loadSnapshot, mapOptionsOf } from './map-replay.js';
import { timeText, type PlannedPartition } from './restore-plan.js';

/* The entry `o/GROUP` of the groups topic is a hash of the group's offsets: `TOPIC ID/PARTITION`, also after a `^`, gives {"offset": …}. */
const OFFSETS_PREFIX = 'o/';
const BEFORE_ANY_EXPIRY = asLogTime(0);

const bytesOf = (element: Result): Buffer => (element.tag === 'bytes' ? element.value : Buffer.alloc(0));

export interface LaterGroups {
  readonly folder: BackupFolder;
  /** The log of the groups, which is restored to a later time than `until`. */
  readonly groups: PlannedPartition;
  readonly until: number;
  /** The last offset of each restored partition, by `TOPIC ID/PARTITION`. */
  readonly ends: ReadonlyMap<string, number>;
}

/**
 * Appends the commands after which no group has an offset of a record that the restore lacks. The offsets of a topic that it lacks must go,
 * because the next new topic gets that topic's id. Resolves with the groups whose offsets have changed since `until`.
 */
export const cutLaterOffsets = async (
  log: OfflineLog,
  { folder, groups, until, ends }: LaterGroups,
): Promise<string[]> => {
  const { topic, files } = groups;
  const options = mapOptionsOf(topic);
  const file = files.snapshots.find(({ view }) => view === topic.name);
  const replay = new MapReplay(
    { topic, partition: 0 },
    file === undefined ? new ViewState(options) : await loadSnapshot(folder, file, options),
  );
  for await (const run of log.readStable(replay.state.offset)) await replay.apply(run);
  const { view } = replay;
  const ownIdPrefix = groups.topicId.slice(0, groups.topicId.lastIndexOf('-') + 1);
  const later: Buffer[] = [];
  for (const slot of replay.state.slots)
    slot?.forEach((_hash, { key, logTime }) => {
      if (logTime > until && key.toString().startsWith(OFFSETS_PREFIX)) later.push(Buffer.from(key));
    });
  for (const key of later) {
    const [{ value }] = view.readCommands([{ key, name: 'hgetall', args: [] }], BEFORE_ANY_EXPIRY);
    const fields = value?.tag === 'map' ? value.value.map((pair) => pair.map(bytesOf)) : [];
    // The ids of an external Kafka's topics begin otherwise.
    const own = fields.filter(([field]) => field.includes(ownIdPrefix));
    const records = own.flatMap(([field, text]) => commandsFor({ key, field, text }, ends));
    if (records.length > 0) await log.appendOwn(encodeBatch(records, { createTime: log.logTime }));
  }
  return later.map((key) => key.toString().slice(OFFSETS_PREFIX.length)).sort();
};

const commandsFor = (
  { key, field, text }: Readonly<Record<'key' | 'field' | 'text', Buffer>>,
  ends: LaterGroups['ends'],
): RecordInput[] => {
  const end = ends.get(field.toString().replace(/^\^/, ''));
  if (end === undefined) return [{ key, op: encodeOp('hdel', [field]) }];
  const committed = JSON.parse(text.toString()) as { readonly offset: number };
  if (committed.offset <= end + 1) return [];
  return [{ key, op: encodeOp('hset', [field, Buffer.from(JSON.stringify({ ...committed, offset: end + 1 }))]) }];
};

export const laterGroupsNote = (groups: readonly string[], until: number): string =>
  `the backup lacks the offsets that these groups had at ${timeText(until)}: ${groups.join(', ')}. Their later offsets are cut to the ends of the restored logs, ` +
  'so they skip the records that they had not handled by then. If one was behind, or had not begun, run tideline group reset GROUP TOPIC --to TIME before you start it';
