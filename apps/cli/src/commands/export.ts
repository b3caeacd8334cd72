import { open, rename, rm, type FileHandle } from 'node:fs/promises';
import type { LogRecord } from '#client';
import { decodeOp, DATA_TYPE_HEADER, ViewExportReader, withoutCondition } from '#client/internal';
import { TidelineError } from '#kernel';
import { Option, type Command } from 'commander';
import { UsageError } from '../exit-code.js';
import { RECORD_TABLE_HEAD, recordRow } from '../import/record-table.js';
import { recordLine } from '../output.js';
import { startProgress, type Progress } from '../progress.js';
import { askRest } from '../rest.js';
import { withClient } from '../session.js';

/** How long a fetch waits for a replica that lacks records which the leader has. */
const LAGGING_REPLICA_MS = 30_000;

const SUMMARY = "write a view's entries (from a fresh snapshot) or a topic's records to a file";

const HELP = `${SUMMARY}

A view's export has the live entries, each partition as of one offset, and checksums. Only \`tideline import --view\` reads it. For a projection, export its topic.

A log's export has the accepted writes without their conditions, partition after partition, and \`tideline import\` appends them in this order. In CSV, cells that look like formulas get an apostrophe in front.`;

interface ExportOptions {
  readonly log?: boolean;
  readonly format?: 'json' | 'csv';
}

/** `tideline export VIEW FILE`, and `tideline export TOPIC FILE --log`. */
export const registerExportCommand = (program: Command): void => {
  program
    .command('export')
    .summary(SUMMARY)
    .description(HELP)
    .argument('<view>', 'the view, or the topic with --log')
    .argument('<file>', 'the file to write; it gets this name only when it is complete')
    .option('--log', "export the topic's records as JSON lines, or as CSV if the file name ends in .csv")
    .addOption(
      new Option(
        '--format <format>',
        "export the topic's records in this format, regardless of the file name; implies --log",
      ).choices(['json', 'csv']),
    )
    .action(async (name: string, file: string, { log, format }: ExportOptions, command: Command) => {
      const isTable = format === undefined ? file.toLowerCase().endsWith('.csv') : format === 'csv';
      if (log || format !== undefined) {
        await exportLog(command, name, { file, isTable });
        return;
      }
      await exportView(command, name, file);
      if (isTable) process.stderr.write('tideline: only `tideline import --view` reads it; --log writes a table\n');
    });
};

/** Downloads the export of a view and verifies it as it arrives. */
const exportView = async (command: Command, view: string, file: string): Promise<void> => {
  const response = await askRest(command, 'GET', `/v1/views/${encodeURIComponent(view)}/export`, { untilBody: true });
  const reader = new ViewExportReader();
  let progress: Progress | null = null;
  await writeWholeFile(file, async (out) => {
    for await (const piece of response.body ?? []) {
      reader.push(piece as Uint8Array);
      await out.writeFile(piece as Uint8Array);
      if (reader.head) progress ??= startProgress('exporting', reader.head.entries);
      progress?.update(reader.entries);
    }
    reader.finish();
  });
  (progress as Progress | null)?.finish();
  console.log(`${reader.entries} entries of ${view} written to ${file}`);
};

/** In a compacted log, a command may lack the records that it built on, and a collection has no value. */
const isIncomplete = ({ op, headers }: LogRecord): boolean =>
  op !== undefined || headers.some(({ name }) => name === DATA_TYPE_HEADER);

/** A discard of dead letters names offsets of this log, and no client may append one. */
const isDiscard = ({ key, type }: LogRecord): boolean => key === null && type === 'tideline.discard';

/** A clear empties only its own partition, and an import cannot tell which keys that had. */
const isClear = ({ key, op }: LogRecord): boolean => key === null && op !== undefined && decodeOp(op).name === 'clear';

/** Writes the accepted records of a topic without their conditions, partition after partition; `tideline import` appends them in this order. */
const exportLog = (
  command: Command,
  topic: string,
  { file, isTable }: { readonly file: string; readonly isTable: boolean },
): Promise<void> =>
  withClient(command, async ({ client }) => {
    const { partitions, compact = false } = await client.describeTopic(topic);
    const extents = await Promise.all(
      partitions.map(async ({ partition }) => ({
        firstOffset: compact ? 1 : (await client.extent(topic, partition)).firstOffset,
        // An extent ends before an open transaction, and acknowledged records may lie behind that.
        lastOffset: (await client.endOffset(topic, partition)) - 1,
      })),
    );
    const offsets = extents.reduce((sum, { firstOffset, lastOffset }) => sum + lastOffset + 1 - firstOffset, 0);
    const progress = startProgress('exporting', offsets);
    let written = 0;
    let passed = 0;
    let unknown = 0;
    let hasClears = false;
    await writeWholeFile(file, async (out) => {
      if (isTable) await out.writeFile(RECORD_TABLE_HEAD);
      for (const [i, { firstOffset, lastOffset }] of extents.entries()) {
        const { partition } = partitions[i];
        // Retention may remove the first records before they are read, so the fetch starts at 0, the current start of the log.
        for (let from = 0; from <= lastOffset;) {
          const page = await client.fetch(topic, { partition, from, maxWaitMs: LAGGING_REPLICA_MS });
          if (page.nextOffset <= from)
            throw new TidelineError(
              'timeout',
              `${topic}/${partition} has no records from offset ${from} on, although it ends at ${lastOffset}: see in tideline cluster status whether a transaction is open there`,
            );
          const records = page.records
            .filter((each) => each.offset <= lastOffset && !isDiscard(each))
            .map(withoutCondition);
          if (compact && records.some(isIncomplete))
            throw new UsageError(
              `the compacted log of ${topic} has commands or collections, which it cannot restore: export its view`,
            );
          unknown += records.filter(({ outcome }) => outcome === 'unknown').length;
          hasClears ||= records.some(isClear);
          await out.writeFile(
            records.map((record) => (isTable ? recordRow(record) : `${recordLine(record)}\n`)).join(''),
          );
          written += records.length;
          from = page.nextOffset;
          progress.update(passed + Math.min(from, lastOffset + 1) - firstOffset);
        }
        passed += lastOffset + 1 - firstOffset;
      }
    });
    progress.finish();
    console.log(`${written} records of ${topic} written to ${file}`);
    if (hasClears && partitions.length > 1)
      process.stderr.write(
        `tideline: the view of ${topic} was cleared, so an import of this file gives other entries: to keep the entries, export the view\n`,
      );
    if (unknown > 0)
      process.stderr.write(
        `tideline: ${unknown} of them may have been rejected, and have the header tideline-outcome: unknown\n`,
      );
  });

/** Writes a file atomically: it gets its name only when it is complete and synced. */
const writeWholeFile = async (file: string, write: (out: FileHandle) => Promise<void>): Promise<void> => {
  const temporary = `${file}.part`;
  const out = await open(temporary, 'w');
  try {
    await write(out);
    await out.sync();
    await out.close();
    // The server's file system waits for a busy file, but takes long to load.
    await rename(temporary, file).catch(async () =>
      (await import('#storage')).nodeFileSystem.renameSync(temporary, file),
    );
  } catch (error) {
    await out.close().catch(() => undefined);
    await rm(temporary, { force: true });
    throw error;
  }
};
