import { isDeepStrictEqual } from 'node:util';
import type { LogTopic } from '#command-log';
import type { Platform } from '#platform';
import { declaredFieldOf, followedTopicOf, outletTopicsOf, type DeclaredTopic } from '#views';

type Topics = ReadonlyMap<string, DeclaredTopic>;

const followedOf = (topics: Topics) => [...topics.values()].flatMap((each) => followedTopicOf(each) ?? []);

const newAmong = <Item>(next: readonly Item[], serving: readonly Item[]): Item[] =>
  next.filter((item) => !serving.some((each) => isDeepStrictEqual(each, item)));

/**
 * Returns what keeps a release's changed topics from using PostgreSQL. The intake reads their new columns before the switch, so a column
 * that the table lacks would stop the serving topic too. It changes nothing in the database.
 */
export const databaseFaultsOf = async (
  { options: { postgres: url, postgresSlot: slot }, machine }: Platform,
  {
    serving,
    next,
    existing,
  }: { readonly serving: Topics; readonly next: Topics; readonly existing: readonly LogTopic[] },
): Promise<string[]> => {
  const topics = newAmong(followedOf(next), followedOf(serving));
  const outlets = newAmong(outletTopicsOf(next.values()), outletTopicsOf(serving.values()));
  // A machine with a source of its own has no server behind the URL.
  if (url === null || machine.intakeSourceOf !== undefined || topics.length + outlets.length === 0) return [];
  const { checkDatabase, textOfProblem } = await import('#postgres');
  const { findings } = await checkDatabase({
    url,
    slot,
    topics,
    outlets,
    fieldOf: (topic, field) => declaredFieldOf(next.get(topic), field),
    isFollowing: existing.some(({ intake }) => intake !== undefined),
  });
  return findings
    .filter(({ stops }) => stops)
    .map((finding) => `${finding.topic === null ? '' : `topic ${finding.topic}: `}${textOfProblem(finding)}`);
};
