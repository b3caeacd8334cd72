import { GROUPS_TOPIC, NO_OFFSET, TidelineError, type Offset } from '#kernel';
import { LINEARIZABLE, type Consistency } from '#view-reads';
import { encodeOp, type EntryCondition, type Result } from '#wire';
import { SYSTEM_USER } from '../access/user.js';
import type { EntryCommand } from '../service/records/commands.js';
import type { SystemServices } from '../service/system-services.js';

/*
 * The dead letters that a group is to get again, in the groups topic:
 *
 *     d/GROUP   JSON (ReplayState): the dead-letter topic of each of its topics, and how far its letters have been queued
 *     q/GROUP   a sorted set of `TOPIC/DEAD-LETTER TOPIC ID/PARTITION/LETTER'S PARTITION/LETTER'S OFFSET`, all with one score
 *
 * Letters are queued in the transaction that moves the positions past them, so a letter is queued once, whoever asks and however often.
 */
const STATE_PREFIX = 'd/';
const OFFSET_DIGITS = 16;
const PARTITION_DIGITS = 6;
/** The letters in one command, which has a limit on its arguments. */
const COMMAND_LETTERS_MAX = 500;

export interface ReplaySource {
  readonly topic: string;
  readonly deadLetterTopic: string;
  readonly deadLetterTopicId: string;
  /** The offset of the first record that has not been looked at, by `DEAD-LETTER TOPIC ID/PARTITION`. */
  readonly next: Readonly<Record<string, number>>;
}

export interface ReplayState {
  readonly sources: readonly ReplaySource[];
  readonly version: Offset;
}

/** A topic of a group, and the topic that has its dead letters. */
export type Lane = Pick<ReplaySource, 'topic' | 'deadLetterTopicId'>;

export interface QueuedLetter {
  /** The partition in which the record has failed. */
  readonly partition: number;
  /** The letter's place in the dead-letter topic. */
  readonly letterPartition: number;
  readonly letterOffset: number;
}

const stateKey = (group: string): Buffer => Buffer.from(STATE_PREFIX + group);
const queueKey = (group: string): Buffer => Buffer.from(`q/${group}`);
const padded = (number: number, digits: number): string => String(number).padStart(digits, '0');
const bytesOf = (args: readonly string[]): Buffer[] => args.map((arg) => Buffer.from(arg));
const command = (group: string, name: string, args: readonly string[]): EntryCommand => ({
  key: queueKey(group),
  op: encodeOp(name, bytesOf(args)),
});

const prefixOf = ({ topic, deadLetterTopicId }: Lane, partition?: number): string =>
  `${topic}/${deadLetterTopicId}/${partition === undefined ? '' : `${padded(partition, PARTITION_DIGITS)}/`}`;
/** Only digits follow a prefix, and `~` sorts after them. */
const rangeOf = (prefix: string, from = prefix): string[] => [`[${from}`, `(${prefix}~`];

export const letterIdOf = (lane: Lane, { partition, letterPartition, letterOffset }: QueuedLetter): string =>
  `${prefixOf(lane, partition)}${padded(letterPartition, PARTITION_DIGITS)}/${padded(letterOffset, OFFSET_DIGITS)}`;

export class ReplayQueue {
  constructor(private readonly system: SystemServices) {}

  async groupNames(): Promise<string[]> {
    return (await this.system.groups.entries(STATE_PREFIX)).map(({ key }) => key.toString().slice(STATE_PREFIX.length));
  }

  async stateOf(group: string): Promise<ReplayState> {
    const { entry } = await this.system.reads.get(SYSTEM_USER, GROUPS_TOPIC, stateKey(group), LINEARIZABLE);
    const { sources = [] } = JSON.parse(entry?.value.toString() ?? '{}') as Partial<ReplayState>;
    return { sources, version: entry?.offset ?? NO_OFFSET };
  }

  /** Stores a source, and queues its letters. @throws (rejects) TidelineError `condition-failed` if the state has changed since it was read */
  async store(
    group: string,
    state: ReplayState,
    source: ReplaySource,
    letters: readonly QueuedLetter[],
  ): Promise<void> {
    const key = stateKey(group);
    const sources = [...state.sources.filter(({ topic }) => topic !== source.topic), source];
    const commands: EntryCommand[] = [{ key, value: Buffer.from(JSON.stringify({ sources })) }];
    for (let at = 0; at < letters.length; at += COMMAND_LETTERS_MAX) {
      const members = letters.slice(at, at + COMMAND_LETTERS_MAX).flatMap((each) => ['0', letterIdOf(source, each)]);
      commands.push(command(group, 'zadd', members));
    }
    const condition: EntryCondition =
      state.version === NO_OFFSET ? { kind: 'absent' } : { kind: 'offset', offset: state.version };
    await this.system.writes.transaction(
      SYSTEM_USER,
      GROUPS_TOPIC,
      { conditions: [{ key, condition }], commands },
      null,
    );
  }

  /** Counts the letters that wait in a lane, or in all. */
  async count(group: string, lane?: Lane): Promise<number> {
    const range = lane === undefined ? ['-', '+'] : rangeOf(prefixOf(lane));
    const counted = await this.ask(group, 'zlexcount', range, LINEARIZABLE);
    return counted.tag === 'integer' ? counted.value : 0;
  }

  async has(group: string, id: string): Promise<boolean> {
    return (await this.ask(group, 'zscore', [id], LINEARIZABLE)).tag === 'double';
  }

  /** Returns the first letter of the lowest partition that has one, beginning with `partition`. */
  async first(group: string, lane: Lane, partition: number, consistency: Consistency): Promise<QueuedLetter | null> {
    const range = rangeOf(prefixOf(lane), prefixOf(lane, partition));
    const found = await this.ask(group, 'zrangebylex', [...range, 'limit', '0', '1'], consistency);
    const member = found.tag === 'list' ? found.value.at(0) : undefined;
    if (member?.tag !== 'bytes') return null;
    const numbers = member.value.toString().split('/').slice(-3).map(Number);
    return { partition: numbers[0], letterPartition: numbers[1], letterOffset: numbers[2] };
  }

  /** @throws (rejects) TidelineError `bad-request` */
  async remove(group: string, lane: Lane, id: string): Promise<void> {
    if (!id.startsWith(prefixOf(lane))) throw new TidelineError('bad-request', 'the dead letter is of another topic');
    await this.write([command(group, 'zrem', [id])]);
  }

  async clear(group: string, lane: Lane): Promise<void> {
    await this.write([command(group, 'zremrangebylex', rangeOf(prefixOf(lane)))]);
  }

  async forget(group: string): Promise<void> {
    await this.write([stateKey(group), queueKey(group)].map((key) => ({ key, value: null })));
  }

  private write(commands: readonly EntryCommand[]): Promise<unknown> {
    return this.system.writes.transaction(SYSTEM_USER, GROUPS_TOPIC, { conditions: [], commands }, null);
  }

  private async ask(group: string, name: string, args: readonly string[], consistency: Consistency): Promise<Result> {
    const asked = [{ key: queueKey(group), name, args: bytesOf(args) }];
    const { results } = await this.system.reads.commands(SYSTEM_USER, GROUPS_TOPIC, asked, consistency);
    const [{ value, code, message }] = results;
    if (value === null) throw new TidelineError('internal', `the dead letters of a group: ${code} ${message}`);
    return value;
  }
}
