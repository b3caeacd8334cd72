import type { RecordToAppend } from '#client';
import { recordBytesMaxOf } from '#client/internal';
import { LEVEL_OF, assertLevel, type TimeZone } from '#kernel';
import { Option, type Command } from 'commander';
import { ExitCode, UsageError } from '../exit-code.js';
import { RecordSizes } from '../import/record-sizes.js';
import { ImportPosition } from '../import/appended-batches.js';
import { appendFile } from '../import/appended-file.js';
import { DeclaredRows } from '../import/declared-rows.js';
import { FileTypes, columnOptions } from '../import/file-types.js';
import { IMPORT_HELP, IMPORT_SUMMARY } from '../import/import-help.js';
import { ImportSource } from '../import/import-source.js';
import { invalidLines } from '../import/invalid-lines.js';
import { entriesInFile, recordsInFile, type FileOptions, type FileRecord } from '../import/records-in-file.js';
import { NotUtf8Error, WESTERN, looksWestern } from '../import/text-reader.js';
import { RepeatedKeys } from '../import/repeated-keys.js';
import { TIME_UNITS, type TimeOptions } from '../import/row-times.js';
import { importZoneOf } from '../import/time-zone.js';
import { topicDeclaration, type TopicDeclaration } from '../import/topic-declaration.js';
import { printObject } from '../output.js';
import { countOption, withClient } from '../session.js';
import { terminalText } from '../terminal-text.js';

interface ImportOptions {
  readonly topic: string;
  readonly view?: string;
  readonly key?: string;
  readonly type?: string | undefined;
  readonly timestamp?: string;
  readonly timestampUnit?: keyof typeof TIME_UNITS;
  readonly timezone?: string;
  readonly format?: keyof typeof FORMATS;
  readonly header?: boolean;
  readonly column?: readonly string[];
  readonly infer?: boolean;
  readonly encoding?: string;
  readonly batch: string;
  readonly resume?: string;
}

/** The most keys that a message names. */
const KEYS_SHOWN = 10;

/** The formats that `--format` names. */
const FORMATS = {
  values: { isTable: false, shape: 'values' },
  records: { isTable: null, shape: 'records' },
  kcat: { isTable: false, shape: 'kcat' },
  csv: { isTable: true, shape: null },
} as const;

/** `tideline import FILE`: all of the file is read and checked before anything is appended, and then read again. */
export const registerImportCommand = (program: Command): void => {
  program
    .command('import')
    .summary(IMPORT_SUMMARY)
    .description(IMPORT_HELP)
    .argument(
      '<file>',
      'JSON values, a JSON array, CSV, or the output of tideline tail or kcat -J; - reads standard input',
    )
    .option('-t, --topic <topic>', 'the topic to append to', 'default')
    .option(
      '-v, --view <view>',
      'restore a file from `tideline export` into this view; entries keep their remaining time to live',
    )
    .option('-k, --key <member>', 'JSON field (id, user.id) or CSV column to use as the record key, in any letter case')
    .option(
      '--timestamp <member>',
      "JSON field or CSV column with the record's timestamp; the file must be sorted by it",
    )
    .addOption(
      new Option('--timestamp-unit <unit>', 'what the numbers of --timestamp count since 1970; by default ms').choices(
        Object.keys(TIME_UNITS),
      ),
    )
    .option(
      '--timezone <zone>',
      'the zone of the times that name none, for --timestamp and for date fields: UTC, Europe/Berlin, …',
    )
    .option('--header', 'the first row of a CSV file names the columns, even if it looks like data')
    .option('--no-header', 'the first row of a CSV file is data; the columns are called 1, 2, …')
    .option(
      '--column <name=type>',
      'read a CSV column as number, boolean, json or string, and store empty cells as null; may be repeated',
      (text: string, earlier: readonly string[] = []) => [...earlier, text],
    )
    .option('--infer', "detect the types of CSV columns, store empty cells as null, and unwrap MongoDB's Extended JSON")
    .option(
      '--encoding <name>',
      "the file's encoding, such as windows-1250; by default UTF-8 or UTF-16 is detected, or Windows-1252 is guessed and reported",
    )
    .option('--type <type>', 'event type for records that have none; by default the only event that the topic declares')
    .addOption(
      new Option(
        '-f, --format <format>',
        'file format: `values` is plain JSON, `records` the output of `tideline tail`; by default detected from the start of the file',
      ).choices(Object.keys(FORMATS)),
    )
    .option('-b, --batch <n>', 'maximum records per batch', '5000')
    .option('--resume <position>', 'resume an interrupted import from the position it printed')
    .action(async (file: string, options: ImportOptions, command: Command) => {
      const batch = countOption('--batch', options.batch, { min: 1, max: 10_000 });
      const position = options.resume === undefined ? ImportPosition.start() : ImportPosition.parse(options.resume);
      const { view, topic } = options;
      if (view !== undefined && options.resume !== undefined)
        throw new UsageError('--resume is for records; the entries of a view may be imported again as they are');
      const stated = columnOptions(options.column ?? []);
      if (view !== undefined && (stated.size > 0 || options.infer))
        throw new UsageError('--column and --infer are for records; the entries of a view keep their values');
      if (view !== undefined && options.timezone !== undefined)
        throw new UsageError('--timezone is for records; the entries of a view keep their values');
      const zone = options.timezone === undefined ? undefined : importZoneOf(options.timezone);
      const time = timeOptions(options, zone);
      let types = new FileTypes(stated, options.infer);
      const source = await ImportSource.open(file);
      let sizes = new RecordSizes();
      const large = { recordBytesMax: Infinity, leftOut: new Set<string>(), inRecords: new Map<string, number>() };
      let { encoding } = options;
      let onlyEvent: string | undefined;
      const read = (): AsyncIterable<readonly (FileRecord | null)[]> =>
        view === undefined
          ? recordsInFile(source, { ...fileOptions(options), encoding, types, sizes, time, onlyEvent })
          : entriesInFile(source, large);
      const note = (text: string): void =>
        void process.stderr.write(`tideline: ${source.name}: ${terminalText(text)}\n`);
      const refuse = (error: unknown): never => {
        throw error instanceof UsageError
          ? new UsageError(`${source.name}: ${error.message}; nothing was appended`)
          : error;
      };
      try {
        const total = await countRecords(read())
          .catch(async (error: unknown) => {
            const mayGuess = error instanceof NotUtf8Error && encoding === undefined;
            if (!mayGuess || !(await looksWestern(source.bytes()))) throw error;
            encoding = WESTERN;
            types = new FileTypes(stated, options.infer);
            note('it is not UTF-8, and is read as Windows-1252; --encoding names another encoding');
            return countRecords(read());
          })
          .catch(refuse);
        if (total === 0 && view === undefined) note('it is empty: there are no records in it');
        await withClient(command, async ({ client, format }) => {
          const declaration = view === undefined ? await topicDeclaration(command, client, topic) : null;
          if (declaration?.schemas.length === 1) onlyEvent = declaration.schemas[0].type ?? undefined;
          const type = options.type ?? onlyEvent;
          if (zone !== undefined && time === undefined && declaration === null)
            throw new UsageError(`--timezone needs --timestamp, since topic ${topic} declares no date fields`);
          const declared = declaration && declaredRowsOf(declaration, { ...options, type, zone }, types);
          types.settle(declared);
          if (types.infers || declared !== null || time !== undefined) {
            // The types change the records, and decide how dates are read, so the records are checked again.
            sizes = new RecordSizes();
            await countRecords(read()).catch(refuse);
          }
          large.recordBytesMax = recordBytesMaxOf(client.cluster);
          const tooLarge = sizes.problem(large.recordBytesMax);
          if (tooLarge !== null) throw new UsageError(`${source.name}: ${tooLarge}; nothing was appended`);
          if (large.inRecords.size > 0)
            assertLevel(await client.describe(), LEVEL_OF.largeCollections, 'collections of more than 1 MiB');
          const target = view ?? topic;
          const problems = await invalidLines({ client, topic: target, read }, declared).catch(refuse);
          for (const text of [...types.notes(), ...problems]) note(text);
          if (problems.length > 0) {
            const lacksType = type === undefined && typeof declaration?.schemas[0]?.type === 'string';
            const hint = lacksType ? '. --type names the type of its events' : '';
            throw new UsageError(
              `${source.name}: it does not fit the declaration of ${target}; nothing was appended${hint}`,
            );
          }
          // Events, and the records of a topic without a view, do not replace each other.
          const hasEntries = client.cluster.topics.find(({ name }) => name === topic)?.view.kind !== 'none';
          const areEvents = type !== undefined && declaration?.schemas[0]?.type !== null;
          const repeats = options.key !== undefined && hasEntries && !areEvents ? new RepeatedKeys(total) : null;
          const { left, replaced } = await appendFile(
            { read, total, isOfView: view !== undefined, repeats, note, refuse },
            {
              client,
              topic: target,
              declaration: view === undefined ? declaration : await topicDeclaration(command, client, view),
              recordsMax: batch,
              position,
            },
          );
          for (const text of repeats?.notes ?? []) note(text);
          const expired = left - large.leftOut.size;
          let appended = total - left - replaced;
          for (const records of large.inRecords.values()) appended -= records - 1;
          const what = view === undefined ? 'records' : 'entries';
          if (format === 'json') {
            const ofRecords = {
              topic,
              appended,
              repeatedKeys: repeats?.count ?? null,
              unused: [...(declared?.unused ?? [])],
            };
            printObject(
              format,
              view === undefined ? ofRecords : { view, appended, expired, leftOut: large.leftOut.size },
            );
          } else
            console.log(`${appended} ${what} appended to ${target}${expired > 0 ? `, ${expired} had expired` : ''}`);
          if (large.leftOut.size === 0) return;
          const keys = [...large.leftOut].slice(0, KEYS_SHOWN).map((key) => JSON.stringify(key));
          process.stderr.write(
            `tideline: ${large.leftOut.size} entries exceed --record-bytes-max (${large.recordBytesMax}) and were left out: ${keys.join(', ')}\n`,
          );
          process.exitCode = ExitCode.Failed;
        });
      } finally {
        await source.close();
      }
    });
};

const fileOptions = ({ format, key, type, header }: ImportOptions): FileOptions => ({
  ...(format === undefined ? { isTable: null, shape: null } : FORMATS[format]),
  ...(key !== undefined && { key }),
  ...(type !== undefined && { type }),
  ...(header !== undefined && { hasHeader: header }),
});

/** @throws UsageError */
const timeOptions = (
  { timestamp: field, timestampUnit: unit, view }: ImportOptions,
  zone: TimeZone | undefined,
): TimeOptions | undefined => {
  if (field === undefined) {
    if (unit === undefined) return undefined;
    throw new UsageError('--timestamp-unit needs --timestamp, which names the field with the time');
  }
  if (view !== undefined) throw new UsageError('--timestamp is for records; the entries of a view have no timestamps');
  return { field, unit, zone, nowMs: Date.now() };
};

const declaredRowsOf = (
  { schemas, isChecked }: TopicDeclaration,
  options: ImportOptions & { readonly zone: TimeZone | undefined },
  types: FileTypes,
): DeclaredRows => {
  const own = schemas.find(({ type }) => type === null || type === options.type);
  if (schemas.length === 0 || own?.jsonSchema === null)
    types.remark(
      'this node of 0.4.0 does not describe the schema, so only a column with its exact name fills an optional field',
    );
  const prefersNull = options.infer === true || options.column !== undefined;
  const { key, timestamp, zone } = options;
  return new DeclaredRows(own?.jsonSchema ?? {}, { isChecked, key, timestamp, prefersNull, zone });
};

/** Reads and validates the whole file, and counts its records. @throws (rejects) UsageError */
const countRecords = async (pieces: AsyncIterable<readonly (RecordToAppend | null)[]>): Promise<number> => {
  let count = 0;
  for await (const records of pieces) count += records.length;
  return count;
};
