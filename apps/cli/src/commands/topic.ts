import type { Retention, TidelineClient, TopicDescription } from '#client';
import {
  RETENTION_MS,
  BYTE_SIZE_SYNTAX,
  CONSISTENCIES,
  DURATION_SYNTAX,
  LATE_COMPACTION_NOTICE,
  PARTITIONS_MAX,
  TOPIC_COPIES,
  formatByteSize,
  formatDurationMs,
  parseByteSize,
  keptKeysNotice,
  parseDurationMs,
  retentionText,
  type TopicReads,
} from '#kernel';
import type { Command } from 'commander';
import type { Topic } from '#api';
import { confirmByTyping } from '../confirmation.js';
import { UsageError } from '../exit-code.js';
import { followedText } from '../intake-texts.js';
import { printObject, printRows, type OutputFormat } from '../output.js';
import { restJson } from '../rest.js';
import { asWrite, countOption, durationOption, formatOf, sizeOption, withClient } from '../session.js';
import { splitWarning, withSplitProgress } from './split.js';
import { loadingTexts } from './view.js';

interface ChangeOptions {
  readonly copies?: string;
  readonly retention?: string;
  readonly regions?: string;
  readonly spread?: boolean;
  readonly reads?: string;
  readonly compact?: boolean;
  /** False for --no-expired-to. */
  readonly expiredTo?: string | false;
}

interface CreateOptions extends ChangeOptions {
  readonly partitions: string;
  readonly view: string;
  readonly archive?: boolean;
  readonly ttl?: string;
  readonly maxIdle?: string;
  readonly maxEntries?: string;
  readonly maxBytes?: string;
}

interface AlterOptions extends ChangeOptions {
  readonly partitions?: string;
  readonly unordered?: boolean;
  readonly force?: boolean;
  readonly yes?: boolean;
}

interface TrimOptions {
  readonly before: string;
  readonly partition?: string;
  readonly yes?: boolean;
}

const copiesOption = (text: string): number => {
  const copies = TOPIC_COPIES.find((each) => String(each) === text);
  if (copies === undefined) throw new UsageError(`--replicas ${text}: ${TOPIC_COPIES.join(', ')}`);
  return copies;
};

/** A number without a unit means bytes if it is at least this large. */
const BARE_BYTES_MIN = 1024 * 1024;

/** `7d`, `50GiB`, `7d,50GiB`, `state` or `all`. */
const retentionOption = (text: string): Retention => {
  if (text === 'state') return text;
  const limits: { ms: number | null; bytes: number | null } = { ms: null, bytes: null };
  if (text === 'all') return limits;
  for (const part of text.split(',')) {
    const number = part.trim();
    // Scripts give large numbers as bytes, and no number of days is that large.
    if (/^\d+$/.test(number) && Number(number) < BARE_BYTES_MIN) {
      throw new UsageError(
        `--retention ${text}: say what ${number} is: a time such as ${number}d (or s, m, h), or a size such as ${number}B (or KiB, MiB, GiB)`,
      );
    }
    // 5m is five minutes here: sizes say MiB.
    const ms = parseDurationMs(part);
    const bytes = ms === undefined ? parseByteSize(part) : undefined;
    if (ms !== undefined && ms > 0 && limits.ms === null) limits.ms = ms;
    else if (bytes !== undefined && bytes > 0 && limits.bytes === null) limits.bytes = bytes;
    else {
      const syntax = `state, all, or a time and a size such as 7d,50GiB (${DURATION_SYNTAX}; ${BYTE_SIZE_SYNTAX})`;
      throw new UsageError(`--retention ${text}: ${syntax}`);
    }
  }
  return limits;
};

/** `eu,au`, or `all`. */
const regionsOption = (text: string): string[] =>
  text === 'all' ? [] : text.split(',').map((region) => region.trim());

/** `stale`, or `bounded=2s`. */
const readsOption = (text: string): TopicReads => {
  const [name, lag, ...more] = text.split('=');
  const consistency = CONSISTENCIES.find((each) => each === name);
  if (consistency === undefined || more.length > 0 || (consistency === 'bounded') !== (lag !== undefined))
    throw new UsageError(`--reads ${text}: linearizable, session, bounded=2s or stale`);
  return { consistency, maxLagMs: lag === undefined ? null : durationOption('--reads bounded', lag) };
};

const readsText = ({ consistency, maxLagMs }: TopicReads): string =>
  maxLagMs === null ? consistency : `${consistency}=${formatDurationMs(maxLagMs)}`;

const SPREAD_HELP =
  'place voting replicas in three regions, so the topic survives the loss of any one; writes wait for the nearest other region';

const READS_HELP = 'consistency of reads that specify none: linearizable, session, bounded=2s or stale';

const COMPACT_HELP =
  'readers get every record within the retention (default: 1h), and before it the latest record of each live key';

const EXPIRED_TO_HELP = 'append every entry that expires or is evicted to this topic, exactly once';

const REGIONS_HELP =
  'regions that hold replicas, e.g. eu,au, with the voters in the first; all: every region, with the voters in the home region';

/** Whether a topic is not compacted, and the log of one of its partitions has lost its beginning. */
const isTrimmedAndPlain = async (client: TidelineClient, name: string): Promise<boolean> => {
  const { compact, partitions } = await client.describeTopic(name);
  if (compact === true) return false;
  const extents = await Promise.all(partitions.map(({ partition }) => client.extent(name, partition)));
  return extents.some(({ firstOffset }) => firstOffset > 1);
};

const keptText = ({ retention, compact, view, configs }: TopicDescription): string => {
  if (!compact) return retainedText(retention);
  const ttlMs = view.kind === 'map' ? view.defaultTtlMs : null;
  const source = configs?.[RETENTION_MS] === undefined ? '' : ` (Kafka's config ${RETENTION_MS})`;
  const until = ttlMs === null ? '' : ` until it expires, ${formatDurationMs(ttlMs)} after its write${source}`;
  return `every live key is kept${until}; besides, ${retainedText(retention)}`;
};

const retainedText = (retention: Retention): string => {
  if (retention === 'state')
    return 'only the records that views or lagging nodes need are kept; overwritten and deleted values leave the disk within a day';
  const { ms, bytes } = retention;
  const young = ms === null ? '' : `records of the last ${formatDurationMs(ms)}`;
  const older = ms === null ? '' : '; older ones are deleted within a day';
  const newest = bytes === null ? '' : `the newest ${formatByteSize(bytes)}`;
  if (young !== '' && newest !== '') return `${young} are kept, at most ${newest}${older}`;
  return young === '' && newest === ''
    ? 'all records are kept: its log grows until --retention says otherwise'
    : `${young || newest} are kept${older}`;
};

const viewText = ({ kind, ...settings }: TopicDescription['view']): string =>
  [
    kind,
    ...Object.entries(settings).map(([name, value]) =>
      value === null || value === false ? [] : `${name}=${String(value)}`,
    ),
  ]
    .flat()
    .join(' ');

const rowOf = (topic: TopicDescription): Readonly<Record<string, unknown>> => {
  const { name, partitions, copies, retention, regions, spread, reads, view } = topic;
  return {
    topic: name,
    partitions: partitions.length,
    replicas: copiesText(copies, partitions[0].replicas.length),
    retention: retentionText(retention),
    ...(topic.compact && { compact: true }),
    ...(regions.length > 0 && { regions: regions.join(',') }),
    ...(spread && { spread }),
    ...(reads.consistency !== 'linearizable' && { reads: readsText(reads) }),
    view: viewText(view),
    ...(topic.expiredTo !== undefined && { expiredTo: topic.expiredTo }),
    ...(topic.intake !== undefined && { follows: topic.intake }),
  };
};

/** Only REST tells the state of a bound topic. The rest of the description is shown without it. */
const followedOf = async (command: Command, name: string): Promise<Topic['followed']> =>
  (await restJson<Topic>(command, 'GET', `/v1/topics/${encodeURIComponent(name)}`).catch(() => null))?.followed;

const copiesText = (wanted: number, now: number): string =>
  now >= wanted ? String(wanted) : `${now}, ${wanted} when there are ${wanted} nodes`;

const printTopic = (format: OutputFormat, topic: TopicDescription, done: string): void => {
  if (format === 'json') {
    printObject(format, { ...topic });
    return;
  }
  const { name, partitions, copies } = topic;
  const count = partitions.length === 1 ? '1 partition' : `${partitions.length} partitions`;
  console.log(`topic ${name} ${done}: ${count}, replicas: ${copiesText(copies, partitions[0].replicas.length)}`);
  console.log(keptText(topic));
};

/** Asks the user to type the name of the topic before a change that cannot be undone. */
const confirm = (
  name: string,
  verb: keyof typeof CONFIRMED,
  warning = `This deletes ${verb === 'delete' ? 'all records and views' : 'records'} of ${name}.`,
): Promise<void> =>
  confirmByTyping({
    command: `topic ${verb} ${name}`,
    question: `${warning} Type its name to go on: `,
    expected: name,
    refusal: `${name} is not ${CONFIRMED[verb]}: the name was not typed`,
  });

const CONFIRMED = { delete: 'deleted', trim: 'trimmed', alter: 'changed' };

export const registerTopicCommands = (program: Command): void => {
  const topic = program.command('topic').description('topics: create, list, describe, alter, trim, delete');

  topic
    .command('create')
    .description('create a topic and wait until it accepts writes')
    .argument('<topic>')
    .option('-p, --partitions <n>', 'number of partitions; it can later grow to a multiple', '1')
    .option('--replicas, --copies <n>', `replicas per partition: ${TOPIC_COPIES.join(', ')} (default: 3)`)
    .option(
      '--retention <what>',
      'records to keep: a time (7d), a size (50GiB), both (7d,50GiB), state (only what views need) or all (default: all)',
    )
    .option('--compact', COMPACT_HELP)
    .option('--regions <names>', `${REGIONS_HELP} (default: all)`)
    .option('--spread', SPREAD_HELP)
    .option('--reads <how>', `${READS_HELP} (default: linearizable)`)
    .option('--view <kind>', 'map: build a key-value view of the topic; none: keep only the log', 'map')
    .option('--archive', 'archive entries that expire or are evicted')
    .option('--expired-to <topic>', EXPIRED_TO_HELP)
    .option('--ttl <duration>', 'default time to live, for entries written without one')
    .option('--max-idle <duration>', 'expire entries that have not been written or touched for this long')
    .option('--max-entries <n>', 'maximum number of entries; the least recently written are evicted')
    .option('--max-bytes <size>', 'maximum total size of entries; the least recently written are evicted')
    .action(async (name: string, options: CreateOptions, command: Command) => {
      const {
        copies,
        retention,
        regions,
        spread,
        reads,
        view: kind,
        archive = false,
        ttl,
        maxIdle,
        maxEntries,
        maxBytes,
      } = options;
      if (kind !== 'map' && kind !== 'none') throw new UsageError(`--view ${kind}: map or none`);
      const settings = {
        partitions: countOption('--partitions', options.partitions, { min: 1, max: PARTITIONS_MAX }),
        ...(copies !== undefined && { copies: copiesOption(copies) }),
        ...(retention !== undefined && { retention: retentionOption(retention) }),
        ...(regions !== undefined && { regions: regionsOption(regions) }),
        ...(spread !== undefined && { spread }),
        ...(options.compact && { compact: true }),
        ...(reads !== undefined && { reads: readsOption(reads) }),
        ...(typeof options.expiredTo === 'string' && { expiredTo: options.expiredTo }),
        view: {
          kind,
          archive,
          ...(ttl !== undefined && { defaultTtlMs: durationOption('--ttl', ttl) }),
          ...(maxIdle !== undefined && { maxIdleMs: durationOption('--max-idle', maxIdle) }),
          ...(maxEntries !== undefined && {
            maxEntries: countOption('--max-entries', maxEntries, { min: 1, max: 2 ** 32 - 1 }),
          }),
          ...(maxBytes !== undefined && { maxBytes: sizeOption('--max-bytes', maxBytes) }),
        },
      } as const;
      await withClient(command, async ({ client, format }) => {
        const created = await asWrite(client.createTopic(name, settings));
        printTopic(format, created, 'takes writes');
        const notice = keptKeysNotice(created);
        if (notice !== null) (format === 'json' ? console.error : console.log)(notice);
      });
    });

  topic
    .command('list')
    .description('list all topics')
    .action(async (_options: unknown, command: Command) => {
      await withClient(command, async ({ client, format }) => {
        if (format === 'json') {
          const { topics } = await client.describe();
          printRows(
            format,
            topics.map((each) => ({ ...each })),
          );
          return;
        }
        const [{ topics }, loading] = await Promise.all([client.describe(), loadingTexts(command)]);
        const rows = topics.map((each) => {
          const text = loading.get(each.name);
          return { ...rowOf(each), ...(text !== undefined && { loading: text }) };
        });
        printRows(format, rows);
      });
    });

  topic
    .command('describe')
    .description("show a topic's settings and partitions")
    .argument('<topic>')
    .action(async (name: string, _options: unknown, command: Command) => {
      await withClient(command, async ({ client, format }) => {
        const found = await client.describeTopic(name);
        const followed = found.intake === undefined ? undefined : await followedOf(command, name);
        if (format === 'json') {
          printObject(format, { ...found, followed });
          return;
        }
        const ofSource = followed && { [followed.kind]: followed.origin, state: followedText(followed) };
        printObject(format, { ...rowOf(found), ...ofSource });
        console.log(keptText(found));
        const rows = found.partitions.map(async ({ partition, leader, replicas, learners }) => ({
          partition,
          leader: leader || null,
          replicas: replicas.join(' '),
          ...(found.partitions.some((each) => each.learners.length > 0) && { learners: learners.join(' ') }),
          // A partition without a leader cannot report its offsets.
          ...(leader ? await client.extent(name, partition) : { firstOffset: null, lastOffset: null }),
        }));
        printRows(format, await Promise.all(rows));
      });
    });

  topic
    .command('alter')
    .description(
      "change a topic's partitions, retention, compaction, replica count, regions, default read consistency or target of expired entries",
    )
    .argument('<topic>')
    .option(
      '-p, --partitions <n>',
      'grow to a multiple of the present count while the topic serves; the present count cancels that',
    )
    .option('--unordered', 'let a topic without views grow to any count; its keys lose their order')
    .option('--force', 'split although Redis clients use several keys together; their job queues end')
    .option('-y, --yes', 'skip the confirmation prompt')
    .option('--replicas, --copies <n>', `replicas per partition: ${TOPIC_COPIES.join(', ')}`)
    .option(
      '--retention <what>',
      'records to keep: a time (7d), a size (50GiB), both (7d,50GiB), state (only what views need) or all',
    )
    .option('--compact', COMPACT_HELP)
    .option('--no-compact', 'readers get only the records within the retention')
    .option('--regions <names>', REGIONS_HELP)
    .option('--spread', SPREAD_HELP)
    .option('--no-spread', 'keep the voting replicas in one region')
    .option('--reads <how>', READS_HELP)
    .option('--expired-to <topic>', EXPIRED_TO_HELP)
    .option('--no-expired-to', 'stop appending expired entries to another topic')
    .action(async (name: string, options: AlterOptions, command: Command) => {
      const { partitions, unordered = false, copies, retention, regions, spread, reads, expiredTo, compact } = options;
      if (
        [partitions, copies, retention, regions, spread, reads, expiredTo, compact].every((each) => each === undefined)
      )
        throw new UsageError(
          'say what is to change: --partitions, --retention, --compact, --replicas, --regions, --spread, --reads or --expired-to. Views stay as created',
        );
      const changes = {
        copies: copies === undefined ? null : copiesOption(copies),
        retention: retention === undefined ? null : retentionOption(retention),
        regions: regions === undefined ? null : regionsOption(regions),
        spread: spread ?? null,
        ...(compact !== undefined && { compact }),
        reads: reads === undefined ? null : readsOption(reads),
        ...(expiredTo !== undefined && { expiredTo: expiredTo === false ? null : expiredTo }),
        ...(partitions !== undefined && {
          partitions: countOption('--partitions', partitions, { min: 1, max: PARTITIONS_MAX }),
          unordered,
          ...(options.force && { force: true }),
        }),
      };
      await withClient(command, async ({ client, format }) => {
        const count =
          changes.partitions === undefined ? Infinity : (await client.describeTopic(name)).partitions.length;
        const grows = (changes.partitions ?? 0) > count;
        if (grows && !options.yes) await confirm(name, 'alter', splitWarning(name, count));
        const isLate = compact === true && (await isTrimmedAndPlain(client, name));
        const altered = asWrite(client.alterTopic(name, changes));
        printTopic(format, await (grows ? withSplitProgress(command, name, altered) : altered), 'is changed');
        if (isLate) (format === 'json' ? console.error : console.log)(LATE_COMPACTION_NOTICE);
      });
    });

  topic
    .command('trim')
    .description('delete the oldest records of a topic; its views keep their entries')
    .argument('<topic>')
    .requiredOption(
      '--before <position>',
      'an offset, a time such as 2026-03-01T09:00Z or "2h ago", or latest for all records',
    )
    .option('-p, --partition <n>', 'trim only this partition')
    .option('-y, --yes', 'skip the confirmation prompt')
    .action(async (name: string, { before, partition, yes = false }: TrimOptions, command: Command) => {
      const number =
        partition === undefined
          ? {}
          : { partition: countOption('--partition', partition, { min: 0, max: PARTITIONS_MAX - 1 }) };
      if (!yes) await confirm(name, 'trim');
      const path = `/v1/topics/${encodeURIComponent(name)}/trim`;
      const { partitions } = await asWrite(
        restJson<{ partitions: Record<string, number>[] }>(command, 'POST', path, { before, ...number }),
      );
      printRows(formatOf(command), partitions);
    });

  topic
    .command('delete')
    .description(
      'delete a topic with its records, its views and their archives, and the states of the streams that read it',
    )
    .argument('<topic>')
    .option('-y, --yes', 'skip the confirmation prompt')
    .action(async (name: string, { yes = false }: { yes?: boolean }, command: Command) => {
      await withClient(command, async ({ client, format }) => {
        await client.describeTopic(name);
        for (const { view, topic, projection, stats } of await client.views().catch(() => []))
          if (topic === name && projection?.stream && stats?.entries)
            console.error(`${view} reads this topic, and loses its ${stats.entries} open states with it`);
        if (!yes) await confirm(name, 'delete');
        await asWrite(client.deleteTopic(name));
        if (format === 'json') printObject(format, { topic: name, deleted: true });
        else console.log(`topic ${name} is deleted`);
      });
    });
};
