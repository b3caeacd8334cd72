/** The part of `tideline apply --dry-run` that checks the PostgreSQL database of the declared topics. */
import type { TidelineClient } from '#client';
import type { DatabaseFinding, DatabaseReport } from '#postgres';
import type { Release } from '#view-files';
import { ExitCode } from './exit-code.js';
import { terminalText } from './terminal-text.js';

export interface DatabaseOptions {
  readonly postgres?: string;
  readonly postgresSlot?: string;
}

/** Without a client, the check leaves out what only a cluster knows. */
export type DatabaseTrial = (client: TidelineClient | null) => Promise<DatabaseReport>;

const hasRecords = async (client: TidelineClient, topic: string, partition: number): Promise<boolean> => {
  const { firstOffset, lastOffset } = await client.extent(topic, partition);
  if (firstOffset > 1) return true;
  for (let from: number = firstOffset; from <= lastOffset;) {
    const { records, nextOffset } = await client.fetch(topic, { partition, from });
    if (records.length > 0 || nextOffset <= from) return records.length > 0;
    from = nextOffset;
  }
  return false;
};

/** Returns the warnings that follow from the declarations alone. `partitionsOf` knows the topics that exist already. */
const adviceOn = ({ topics }: Release, partitionsOf: (topic: string) => number | undefined): DatabaseFinding[] =>
  topics.flatMap(({ name, postgres, onError, settings }) => {
    const partitions = partitionsOf(name) ?? settings.partitions ?? 1;
    const details = [
      postgres?.table !== undefined &&
        onError !== 'halt' &&
        `its views answer without a row of table ${postgres.table} that does not fit, as after a migration. Add onError: 'halt' to the topic, so that their reads fail instead`,
      postgres?.into !== undefined &&
        partitions > 1 &&
        `its ${partitions} partitions are written separately, so table ${postgres.into} can show a part of a transaction. With one partition, only a large change shows in parts`,
    ];
    return details
      .filter((detail) => detail !== false)
      .map((detail) => ({ topic: name, detail, sql: null, stops: false }));
  });

/** The application is likely to run in the same zone as this command. Node has no name for some values of `TZ`. */
export const processZone = (): string | undefined => new Intl.DateTimeFormat().resolvedOptions().timeZone;

/** Completes the given options with those that a node would have here. @throws (rejects) TidelineError `bad-option` */
export const databaseOf = async (
  given: DatabaseOptions,
): Promise<{ readonly url: string | null; readonly slot: string }> => {
  const { loadOptions } = await import('#platform');
  const flags = Object.entries({ postgres: given.postgres, 'postgres-slot': given.postgresSlot });
  const argv = flags.flatMap(([name, value]) => (value === undefined ? [] : `--${name}=${value}`));
  const options = loadOptions({ app: 'standalone', argv, env: process.env, checksTogether: false });
  return { url: options.postgres, slot: options.postgresSlot };
};

/** Returns null if no topic has the option `postgres`, or no database is named. @throws (rejects) TidelineError `bad-option` */
export const databaseTrialOf = async (release: Release, given: DatabaseOptions): Promise<DatabaseTrial | null> => {
  if (!release.topics.some(({ postgres }) => postgres !== undefined)) return null;
  const { url, slot } = await databaseOf(given);
  if (url === null) {
    process.stderr.write('tideline: PostgreSQL is not checked without --postgres\n');
    for (const { topic, detail } of adviceOn(release, () => undefined))
      process.stderr.write(`tideline: warning: ${terminalText(`topic ${topic}: ${detail}`)}\n`);
    return null;
  }
  return async (client) => {
    const { checkDatabase } = await import('#postgres');
    const topics = release.followedTopics();
    const existing = (await client?.describe())?.topics ?? [];
    const isFollowing = existing.some(({ intake }) => intake !== undefined);
    const report = await checkDatabase({
      url,
      slot,
      topics,
      outlets: release.outlets(),
      fieldOf: release.fieldOf,
      isFollowing,
      processZone: processZone(),
    });
    const taken: DatabaseFinding[] = [];
    for (const { name, intake, partitions } of existing) {
      if (intake !== undefined || !topics.some((each) => each.name === name)) continue;
      // The trial of the stored data says which topics the user may not read.
      const written = partitions.map(({ partition }) => hasRecords(client!, name, partition).catch(() => false));
      const detail =
        'it has records of other writers, or from before its removal from the intake, so it will not follow PostgreSQL: declare a new topic';
      if ((await Promise.all(written)).includes(true)) taken.push({ topic: name, detail, sql: null, stops: true });
    }
    const advice = adviceOn(release, (topic) => existing.find(({ name }) => name === topic)?.partitions.length);
    return { ...report, findings: [...report.findings, ...taken, ...advice] };
  };
};

/** Returns a text as one comment of SQL. A line break would end the comment, so it is escaped. */
export const commentOf = (text: string): string => `-- ${terminalText(text)}`;

/** Returns a script for `psql`, whose comments are the findings. A statement that mends several of them appears once. */
export const scriptOf = ({ label, findings }: DatabaseReport): string[] => {
  const isReady = !findings.some(({ stops }) => stops);
  const hasSql = findings.some(({ sql }) => sql !== null);
  const lines = findings.flatMap(({ topic, detail, sql, stops }, i) => [
    commentOf(`${stops ? '' : 'warning: '}${topic === null ? '' : `topic ${topic}: `}${detail}`),
    ...(sql === null || findings.findIndex((each) => each.sql === sql) < i ? [] : [terminalText(sql)]),
  ]);
  const head = `PostgreSQL at ${label} is ${isReady ? '' : 'not '}ready${hasSql ? '. A superuser can run this in that database:' : ''}`;
  return [commentOf(head), ...lines];
};

/** Sets the exit code if a finding stops a topic. */
export const failIfStopped = ({ findings }: DatabaseReport): void => {
  if (!findings.some(({ stops }) => stops)) return;
  process.stderr.write('tideline: topics cannot use PostgreSQL until these problems are mended\n');
  process.exitCode = ExitCode.Failed;
};
