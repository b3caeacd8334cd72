import type { Retention, TopicDescription } from '#client';
import {
  BYTE_SIZE_SYNTAX,
  CONSISTENCIES,
  DURATION_SYNTAX,
  PARTITIONS_MAX,
  TOPIC_COPIES,
  formatByteSize,
  formatDurationMs,
  parseByteSize,
  parseDurationMs,
  type TopicReads,
} from '#kernel';
import { createInterface } from 'node:readline/promises';
import type { Command } from 'commander';
import { UsageError } from '../exit-code.js';
import { printObject, printRows, type OutputFormat } from '../output.js';
import { asWrite, countOption, durationOption, sizeOption, withClient } from '../session.js';
import { loadingTexts } from './view.js';

interface ChangeOptions {
  readonly copies?: string;
  readonly retention?: string;
  readonly regions?: string;
  readonly spread?: boolean;
  readonly reads?: string;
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

const copiesOption = (text: string): number => {
  const copies = TOPIC_COPIES.find((each) => String(each) === text);
  if (copies === undefined) throw new UsageError(`--copies ${text}: ${TOPIC_COPIES.join(', ')}`);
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

const REGIONS_HELP =
  'regions that hold replicas, e.g. eu,au, with the voters in the first; all: every region, with the voters in the home region';

const retentionText = (retention: Retention): string => {
  if (retention === 'state') return 'state';
  const { ms, bytes } = retention;
  const limits = [ms === null ? [] : formatDurationMs(ms), bytes === null ? [] : formatByteSize(bytes)].flat();
  return limits.join(',') || 'all';
};

const keptText = (retention: Retention): string => {
  if (retention === 'state')
    return 'only records that its views or nodes that are behind still need are kept; what was overwritten or deleted goes from the disk within a day';
  const { ms, bytes } = retention;
  const young = ms === null ? '' : `records of the last ${formatDurationMs(ms)}`;
  const older = ms === null ? '' : '; older ones go within a day, whatever follows them';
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
    copies: copiesText(copies, partitions[0].replicas.length),
    retention: retentionText(retention),
    ...(regions.length > 0 && { regions: regions.join(',') }),
    ...(spread && { spread }),
    ...(reads.consistency !== 'linearizable' && { reads: readsText(reads) }),
    view: viewText(view),
  };
};

const copiesText = (wanted: number, now: number): string =>
  now >= wanted ? String(wanted) : `${now}, ${wanted} when there are ${wanted} nodes`;

const printTopic = (format: OutputFormat, topic: TopicDescription, done: string): void => {
  if (format === 'json') {
    printObject(format, { ...topic });
    return;
  }
  const { name, partitions, copies, retention } = topic;
  const count = partitions.length === 1 ? '1 partition' : `${partitions.length} partitions`;
  console.log(`topic ${name} ${done}: ${count}, copies: ${copiesText(copies, partitions[0].replicas.length)}`);
  console.log(keptText(retention));
};

/** Asks the user to type the name of the topic before it is deleted. */
const confirm = async (name: string): Promise<void> => {
  if (!process.stdin.isTTY) throw new UsageError(`topic delete ${name}: say --yes, since there is nobody to ask`);
  const terminal = createInterface({ input: process.stdin, output: process.stderr });
  try {
    const typed = await terminal.question(`This deletes all records and views of ${name}. Type its name to go on: `);
    if (typed.trim() !== name) throw new UsageError(`${name} is not deleted: the name was not typed`);
  } finally {
    terminal.close();
  }
};

export const registerTopicCommands = (program: Command): void => {
  const topic = program.command('topic').description('topics: create, list, describe, alter, delete');

  topic
    .command('create')
    .description('create a topic and wait until it accepts writes')
    .argument('<topic>')
    .option('-p, --partitions <n>', 'number of partitions; cannot be changed later', '1')
    .option('--copies <n>', `replicas per partition: ${TOPIC_COPIES.join(', ')} (default: 3)`)
    .option(
      '--retention <what>',
      'records to keep: a time (7d), a size (50GiB), both (7d,50GiB), state (only what views need) or all (default: all)',
    )
    .option('--regions <names>', `${REGIONS_HELP} (default: all)`)
    .option('--spread', SPREAD_HELP)
    .option('--reads <how>', `${READS_HELP} (default: linearizable)`)
    .option('--view <kind>', 'map: build a key-value view of the topic; none: keep only the log', 'map')
    .option('--archive', 'archive entries that expire or are evicted')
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
        ...(reads !== undefined && { reads: readsOption(reads) }),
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
        printTopic(format, await asWrite(client.createTopic(name, settings)), 'takes writes');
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
        if (format === 'json') {
          printObject(format, { ...found });
          return;
        }
        printObject(format, rowOf(found));
        console.log(keptText(found.retention));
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
    .description("change a topic's retention, replica count, regions or default read consistency")
    .argument('<topic>')
    .option('--copies <n>', `replicas per partition: ${TOPIC_COPIES.join(', ')}`)
    .option(
      '--retention <what>',
      'records to keep: a time (7d), a size (50GiB), both (7d,50GiB), state (only what views need) or all',
    )
    .option('--regions <names>', REGIONS_HELP)
    .option('--spread', SPREAD_HELP)
    .option('--no-spread', 'keep the voting replicas in one region')
    .option('--reads <how>', READS_HELP)
    .action(async (name: string, { copies, retention, regions, spread, reads }: ChangeOptions, command: Command) => {
      if ([copies, retention, regions, spread, reads].every((each) => each === undefined))
        throw new UsageError(
          'say what is to change: --retention, --copies, --regions, --spread or --reads. Partitions and views stay as created',
        );
      const changes = {
        copies: copies === undefined ? null : copiesOption(copies),
        retention: retention === undefined ? null : retentionOption(retention),
        regions: regions === undefined ? null : regionsOption(regions),
        spread: spread ?? null,
        reads: reads === undefined ? null : readsOption(reads),
      };
      await withClient(command, async ({ client, format }) => {
        printTopic(format, await asWrite(client.alterTopic(name, changes)), 'is changed');
      });
    });

  topic
    .command('delete')
    .description('delete a topic with its records, its views and their archives')
    .argument('<topic>')
    .option('-y, --yes', 'skip the confirmation prompt')
    .action(async (name: string, { yes = false }: { yes?: boolean }, command: Command) => {
      await withClient(command, async ({ client, format }) => {
        await client.describeTopic(name);
        if (!yes) await confirm(name);
        await asWrite(client.deleteTopic(name));
        if (format === 'json') printObject(format, { topic: name, deleted: true });
        else console.log(`topic ${name} is deleted`);
      });
    });
};
