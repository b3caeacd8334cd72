import { otherKeysOf } from '#maps';
import type { ReadOptions, ScanPage } from '../client-requests.js';
import { checkedFind, type Found } from '../finds.js';
import { keyBytes, type KeyInput, type ViewEntry } from '../values.js';
import type { ViewReader } from '../view-reader.js';
import { FoundRange, type Scope } from './read-index.js';
import { ownCopyOf } from './result-copy.js';

export type ViewReads = Pick<ViewReader, 'get' | 'scan' | 'find' | 'readCommand' | 'uniqueOf'>;

/** A read that a live function has made, in a form in which it can be made again. */
export interface FollowedRead<Value = unknown> {
  readonly view: string;
  /** Equal reads of one view have the same name. */
  readonly name: string;
  /** The fields of the rows that tell whether a change concerns the read. */
  readonly fields: readonly string[];
  /** Whether the answer also depends on the time or on chance, so that no later run may use it. */
  readonly isFleeting?: boolean;
  newScope(): Scope;
  /** `count` gets the number of partitions behind each of the gateway's answers, unless the read is of one key. */
  ask(reader: ViewReader, count: (partitions: number) => void): Promise<Value>;
  /** Returns the part of an answer that stays the same while the data do. */
  contentOf(value: Value): unknown;
  /** Returns the keys of a query's page, and the place of its last entry if more follow. */
  pageOf?(value: Value): readonly [keys: readonly string[], last: string | null];
}

/** The commands that give a remaining time or a random member, such as `pttl` and `srandmember`. */
const FLEETING_COMMAND = /ttl$|rand/;

const latin1Of = (key: KeyInput): string => Buffer.from(keyBytes(key)).toString('latin1');

/** Only a linearizable read is sure to see the changes that its watch has reported, and those from before the watch began. */
const latest = <Options extends ReadOptions>(options: Options): Options =>
  ownCopyOf({ ...options, consistency: 'linearizable' });

/** JSON alone would refuse a bigint, and would not tell Infinity from null. */
const nameOf = (...parts: unknown[]): string =>
  JSON.stringify(parts, (_, value: unknown) =>
    typeof value === 'object' || value === undefined ? value : `${typeof value} ${value as string}`,
  );

/** A missing key has no members, and a time to live of −2. */
const isOfMissingKey = (result: unknown): boolean => [result].flat().every((each) => each === null || each === -2);

const contentOfEntry = (entry: ViewEntry | null): unknown => entry && [entry.key, entry.value, entry.offset];

const contentOfPage = (page: ScanPage | Found<ViewEntry>): unknown => ({
  ...page,
  entries: page.entries.map(contentOfEntry),
});

/** Returns the reads of a client for a live function. Their arguments are copied, since they are sent later. */
export const followedReads = (follow: <Value>(read: FollowedRead<Value>) => Promise<Value>): ViewReads => ({
  get: async (view, key, options) => {
    const [text, given] = [latin1Of(key), { ...options, consistency: 'linearizable' } as const];
    return follow({
      view,
      name: `get ${given.minOffset} ${given.timeoutMs} ${text}`,
      fields: [],
      newScope: () => ({ keys: [text] }),
      ask: (reader) => reader.get(view, Buffer.from(text, 'latin1'), given),
      contentOf: contentOfEntry,
    });
  },
  readCommand: async <Result>(...[view, asked, options]: Parameters<ViewReads['readCommand']>) => {
    const [command, given] = [ownCopyOf(asked), latest(options)];
    const isFleeting = FLEETING_COMMAND.test(command.name);
    const keys = [command.key, ...otherKeysOf(command.name, command.args)].map(latin1Of);
    return follow({
      view,
      name: nameOf('command', command.name, keys, command.args.map(latin1Of), given),
      fields: [],
      isFleeting,
      newScope: () => ({ keys }),
      ask: (reader) => reader.readCommand<Result>(view, command, given),
      contentOf: ({ result }) => (isFleeting ? isOfMissingKey(result) : result),
    });
  },
  scan: async (view, options) => {
    const given = latest(options);
    const prefix = latin1Of(given.prefix ?? '');
    return follow<ScanPage>({
      view,
      name: nameOf('scan', given),
      fields: [],
      newScope: () => ({ prefix }),
      ask: (reader, count) => reader.scan(view, given, count),
      contentOf: contentOfPage,
    });
  },
  find: async (view, options) => {
    const request = checkedFind(options);
    const given = latest({ ...options, ...(request.query as object) });
    return follow<Found<ViewEntry>>({
      view,
      name: nameOf('find', given),
      fields: new FoundRange(request).fields,
      newScope: () => new FoundRange(request),
      ask: (reader, count) => reader.find(view, given, count),
      contentOf: contentOfPage,
      pageOf: ({ entries, cursor }) => {
        const last = checkedFind({ ...given, cursor }).after;
        return [entries.map(({ key }) => latin1Of(key)), last && latin1Of(last)];
      },
    });
  },
  // No write changes this answer. It is followed so that viewers share it, and so that a query outlasts a passing failure to get it.
  uniqueOf: (view) =>
    follow({
      view,
      name: 'unique',
      fields: [],
      newScope: () => ({ keys: [] }),
      ask: (reader) => reader.uniqueOf(view),
      contentOf: (unique) => unique,
    }),
});
