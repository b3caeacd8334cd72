import { SMALL_RECORD_BYTES_MAX } from '#kernel';
import { isReadCommand, otherKeysOf, validateCommand } from '#maps';
import { encodeOp, result, type RecordInput } from '#wire';
import type { Reply } from '#redis';
import { recordsOfOtherKeys } from '../../service/records/commands.js';
import type { RedisSession } from '../redis-session.js';
import type { ScriptJob } from '../scripts/script-queue.js';
import type { ScriptedCommands } from '../scripts/scripted-commands.js';
import type { TrackedCommand } from '../tracking/tracked-command.js';
import { partsOf, replyOfParts } from './long-commands.js';

/** A read command of a data type on one entry (libs/maps/src/types). */
export interface KeyCall {
  readonly key: Buffer;
  readonly name: string;
  readonly args: readonly Buffer[];
  /** The other keys that the command reads. */
  readonly otherKeys: readonly Buffer[];
}

export type KeyedRecord = RecordInput & { readonly key: Buffer };
/** A record without a key applies to all entries. */
export type PlannedRecord = RecordInput & { readonly key: Buffer | null };

/** Builds a command's reply from the replies to its calls or records, some of which may be errors. */
export type Combine = (replies: readonly Reply[]) => Reply;

interface Trackable {
  /** Set for the commands of a client with CLIENT TRACKING. */
  readonly tracked?: TrackedCommand | undefined;
}

/** The reads or writes of entries that a command consists of. */
export type EntryPlan = Trackable &
  (
    | { readonly does: 'read'; readonly calls: readonly KeyCall[]; readonly combine: Combine }
    /** Records of one partition stay together. `inOnePartition` requires all of them to be in the same partition. */
    | {
        readonly does: 'write';
        readonly records: readonly PlannedRecord[];
        readonly combine: Combine;
        readonly inOnePartition?: true;
        /** Each record may take effect on its own. */
        readonly apart?: true;
        /** The effect of the records is certain: the reply to each is OK once it is in the log. */
        readonly isCertain?: true;
      }
  );

/** The work that leads to the reply to a command, or the reply itself. */
export type Plan =
  | { readonly does: 'answer'; readonly reply: Reply }
  | EntryPlan
  /** A job whose entries are known only when it runs. `keys` are those declared in advance. */
  | (Trackable & {
      readonly does: 'script';
      readonly job: ScriptJob;
      /** The job's form for a script's `redis.call`, if it has one. @throws MissingCopy before anything has changed */
      readonly runNow?: (commands: ScriptedCommands) => Reply;
      readonly keys: readonly Buffer[];
      /** The command in the form that is forwarded to another node, with the script's digest in place of its text. */
      readonly sent: readonly Buffer[];
    })
  /** Runs after all earlier commands are answered and before any later one begins. */
  | { readonly does: 'wait'; readonly run: () => Promise<Reply> | Reply };

/** Plans a command from its arguments, without its name. @throws RedisError */
export type PlanOf = (args: readonly Buffer[], session: RedisSession) => Plan;

export type CommandKind = 'read' | 'write' | 'connection' | 'server' | 'pubsub' | 'transaction' | 'blocking' | 'script';

export interface RedisCommand {
  readonly kind: CommandKind;
  /** True for a read that may wait. The kind `blocking` is for commands that wait and then write. */
  readonly mayBlock?: boolean;
  /** The arguments as Redis's documentation writes them; see command-shape.ts. */
  readonly usage: string;
  /** The usage of each subcommand, if the first argument names one. */
  readonly subcommands?: readonly string[];
  readonly plan: PlanOf;
}

/** The table of a command family. Each row builds its command from the row's name. */
export type CommandRows = Readonly<Record<string, (name: string) => RedisCommand>>;

/** Returns a bulk string reply. */
export const text = (value: string): Reply => ({ tag: 'bytes', value: Buffer.from(value) });

export const list = (value: readonly Reply[]): Reply => ({ tag: 'list', value });

/** Returns a map reply. */
export const fields = (values: Readonly<Record<string, Reply>>): Reply => ({
  tag: 'map',
  value: Object.entries(values).map(([name, value]) => [text(name), value]),
});

export const answer = (reply: Reply): Plan => ({ does: 'answer', reply });

export const first: Combine = ([reply]) => reply;
const last: Combine = (replies) => replies[replies.length - 1];

/** Combines the replies unless one is an error, in which case the first error is the reply. */
export const unlessError =
  (combine: Combine): Combine =>
  (replies) =>
    replies.find(({ tag }) => tag === 'error') ?? combine(replies);

export const sum = unlessError((replies) => ({
  tag: 'integer',
  value: replies.reduce((total, reply) => total + (reply.tag === 'integer' ? reply.value : 0), 0),
}));

/** Rejects arguments that are invalid for every entry, before any type check and without a record. @throws TidelineError */
const check = (key: Buffer, name: string, args: readonly Buffer[]): void => {
  const problem = validateCommand(name, args, { key, value: null });
  if (problem !== null) throw problem;
};

/** @throws TidelineError when the arguments are wrong */
export const callOf = (key: Buffer, name: string, args: readonly Buffer[] = []): KeyCall => {
  check(key, name, args);
  return { key, name, args, otherKeys: otherKeysOf(name, args) };
};

/** @throws TidelineError when the arguments are wrong */
export const recordOf = (key: Buffer, name: string, args: readonly Buffer[] = []): KeyedRecord => {
  check(key, name, args);
  return { key, op: encodeOp(name, args) };
};

/** Room in a record for the longest key and the record's own fields. */
const KEY_AND_FRAME_BYTES = 8 * 1024;

/** One command of a data type. @throws TidelineError when the arguments are wrong */
export const planOne = (key: Buffer, name: string, args: readonly Buffer[] = []): EntryPlan => {
  if (isReadCommand(name)) return { does: 'read', calls: [callOf(key, name, args)], combine: first };
  const record = recordOf(key, name, args);
  const parts = record.op!.length > SMALL_RECORD_BYTES_MAX - KEY_AND_FRAME_BYTES ? partsOf(name, args) : null;
  if (parts !== null) {
    const records = parts.map((part) => ({ key, op: encodeOp(name, part) }));
    return { does: 'write', records, combine: (replies) => replyOfParts(name, replies) };
  }
  const others = recordsOfOtherKeys({ name, args });
  if (others.length === 0) return { does: 'write', records: [record], combine: first };
  return { does: 'write', records: [...others, record], combine: last, inOnePartition: true };
};

const ok = unlessError(() => result.ok);

/** Plans unconditional writes of entries. */
export const planPut = (records: readonly KeyedRecord[]): EntryPlan => ({
  does: 'write',
  records,
  combine: ok,
  apart: true,
  isCertain: true,
});

/** Returns the plan with its reply transformed by `map`. */
export const mapped = (plan: EntryPlan, map: (reply: Reply) => Reply): EntryPlan => ({
  ...plan,
  combine: (replies) => map(plan.combine(replies)),
});

/** Runs when all commands before have their answers. */
export const wait = (run: () => Promise<Reply> | Reply): Plan => ({ does: 'wait', run });

/** Builds a row for a command that is not simply one command of a data type (type-commands.ts). */
export const command = (kind: CommandKind, usage: string, plan: PlanOf) => (): RedisCommand => ({ kind, usage, plan });
