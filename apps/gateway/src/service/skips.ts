import { TidelineError, pause, type Offset } from '#kernel';
import { stoppedCallOf, type SkippedCall } from '#views';
import type { User } from '../access/user.js';
import type { GatewayLimits, GatewayTime } from './gateway-options.js';
import type { ReadPath } from './reads/read-path.js';
import type { TopicDirectory } from './topic-directory.js';
import type { WritePath } from './writes/write-path.js';

/* The skipping of the records at which a view has halted because a function did not return. See skips.ts in libs/views. */

const POLL_MS = 100;

interface Services {
  readonly reads: ReadPath;
  readonly writes: WritePath;
  readonly topics: TopicDirectory;
  readonly limits: GatewayLimits;
  readonly time: GatewayTime;
}

interface StoppedCall extends SkippedCall {
  /** The projection that has halted. That of an aggregate of events is hidden. */
  readonly projection: string;
  readonly topic: string;
  readonly version: number;
  readonly partition: number;
}

export interface SkippedRecord {
  readonly topic: string;
  readonly partition: number;
  readonly offset: Offset;
}

const stoppedCallsOf = async ({ reads }: Services, name: string): Promise<StoppedCall[]> =>
  (await reads.appliersOf(name)).flatMap(({ view: projection, topic, halted }) =>
    halted.flatMap((halt) => {
      const call = stoppedCallOf(halt);
      const version = Number(/^version (\d+): /.exec(halt.reason)?.[1]);
      return call === null ? [] : { ...call, projection, topic, version, partition: halt.partition };
    }),
  );

/** Resolves with the skipped records when the view has passed them. @throws (rejects) `bad-request` · `unsupported-version` · `timeout` … */
export const skipStoppedCalls = async (services: Services, user: User, view: string): Promise<SkippedRecord[]> => {
  const { writes, topics, limits, time } = services;
  user.allowAll('admin', view);
  await topics.deadLetterPlaces(view);
  const calls = await stoppedCallsOf(services, view);
  if (calls.length === 0)
    throw new TidelineError(
      'bad-request',
      `view ${view} has not halted at an event whose function was stopped. If only some nodes have halted, ask one of them. A row of a table is corrected or deleted instead`,
    );
  for (const { projection, topic, partition, ...skip } of calls)
    await writes.skip(user, view, partition, { view: projection, topic, ...skip });
  const skipped = new Set(calls.map((call) => JSON.stringify(call)));
  const deadlineMs = time.clock.monotonicMs() + limits.writeTimeoutMs;
  while ((await stoppedCallsOf(services, view)).some((call) => skipped.has(JSON.stringify(call)))) {
    if (time.clock.monotonicMs() > deadlineMs)
      throw new TidelineError('timeout', 'the skip is committed, and takes effect when the view finds it', {
        outcome: 'unknown',
      });
    await pause(time.scheduler, POLL_MS);
  }
  return calls.map(({ topic, partition, offset }) => ({ topic, partition, offset }));
};
