import { GROUPS_TOPIC, NO_OFFSET, TidelineError, type Offset } from '#kernel';
import {
  CLAIM_MS_MIN,
  placeName,
  stillCounts,
  type GroupCommits,
  type PartitionOfTopic,
  type SentOffset,
} from '#groups';
import type { Consistency } from '#view-reads';
import { encodeOp } from '#wire';
import { SYSTEM_USER } from '../access/user.js';
import type { EntryCommand } from '../service/records/commands.js';
import type { SystemServices } from '../service/system-services.js';

/*
 * A group's claims (libs/groups/src/transactions/pending-offsets.ts) in the groups topic:
 *
 *     s/GROUP   a sorted set of `TOPIC ID/PARTITION`, whose score is the claim
 *
 * A command that changes no score keeps the entry's version. So the transactions of a group's members do not fail each other's conditions.
 */

export const claimsKey = (group: string): string => `s/${group}`;

const command = (group: string, name: string, args: readonly string[]): EntryCommand => ({
  key: Buffer.from(claimsKey(group)),
  op: encodeOp(
    name,
    args.map((arg) => Buffer.from(arg)),
  ),
});

const scored = (offsets: readonly SentOffset[]): string[] =>
  offsets.flatMap((each) => [String(each.order), placeName(each)]);

const readClaims = ({ reads }: SystemServices, group: string, consistency: Consistency) =>
  reads.get(SYSTEM_USER, GROUPS_TOPIC, Buffer.from(claimsKey(group)), consistency);

/** Returns the commands after which no offset counts that an open transaction has sent for these partitions. */
export const endOfClaims = (group: string, places: readonly PartitionOfTopic[]): EntryCommand[] =>
  places.length === 0 ? [] : [command(group, 'zrem', places.map(placeName))];

/** Returns the commands that go with the offsets that a transaction sends. */
export const claimsOf = async (system: SystemServices, { group, offsets }: GroupCommits): Promise<EntryCommand[]> => {
  const { entry, time } = await readClaims(system, group, { kind: 'stale' });
  const claim = command(group, 'zadd', ['nx', ...scored(offsets)]);
  const lasts = (entry?.expiresAt ?? 0) - time > CLAIM_MS_MIN;
  return lasts ? [claim] : [claim, command(group, 'expire', [String(2 * CLAIM_MS_MIN)])];
};

export interface CountingOffsets {
  readonly offsets: readonly SentOffset[];
  /** The offsets count as long as these hold. */
  readonly conditions: readonly { readonly key: string; readonly version: Offset }[];
  /** The changes of the claims that go with their commit. */
  readonly commands: readonly EntryCommand[];
}

/** Leaves out the offsets of a committing transaction that later ones have overtaken. */
export const countingOffsets = async (
  system: SystemServices,
  { group, offsets: sent }: GroupCommits,
  consistency: Consistency,
): Promise<CountingOffsets> => {
  const unordered = sent.filter(({ order }) => order === undefined);
  const { entry } = await readClaims(system, group, consistency);
  const conditions = [{ key: claimsKey(group), version: entry?.offset ?? NO_OFFSET }];
  if (entry === null) return { offsets: unordered, conditions, commands: [] };
  const claims = await scoresOf(system, { group, offsets: sent }, entry.offset);
  const commands = endOfClaims(group, unordered);
  const offsets = sent.filter((each, i) => stillCounts(each, claims[i]));
  const overtaking = offsets.filter(({ overtakes }) => overtakes);
  if (overtaking.length > 0) commands.push(command(group, 'zadd', scored(overtaking)));
  return { offsets, conditions, commands };
};

const scoresOf = async (
  { reads }: SystemServices,
  { group, offsets }: GroupCommits,
  after: Offset,
): Promise<(number | undefined)[]> => {
  const args = offsets.map((each) => Buffer.from(placeName(each)));
  const asked = [{ key: Buffer.from(claimsKey(group)), name: 'zmscore', args }];
  const { results } = await reads.commands(SYSTEM_USER, GROUPS_TOPIC, asked, { kind: 'session', after });
  const [{ value, code, message }] = results;
  if (value?.tag !== 'list') throw new TidelineError('internal', `the claims of a group: ${code} ${message}`);
  return value.value.map((score) => (score.tag === 'double' ? score.value : undefined));
};
