import { isTidelineError, type TidelineClient } from '#client';
import { UsageError } from '../exit-code.js';
import { startProgress } from '../progress.js';
import { asWrite } from '../session.js';
import { AppendedBatches, type ImportPosition } from './appended-batches.js';
import { ConstrainedImport } from './constrained-import.js';
import type { FileRecord } from './records-in-file.js';
import type { RepeatedKeys } from './repeated-keys.js';
import { StagedRows } from './staged-rows.js';
import type { TopicDeclaration } from './topic-declaration.js';

/** A file whose records fit the topic's schemas. */
interface CheckedFile {
  /** Reads the file from its beginning. Null stands for an exported entry that is not restored. */
  readonly read: () => AsyncIterable<readonly (FileRecord | null)[]>;
  readonly total: number;
  readonly isOfView: boolean;
  readonly repeats: RepeatedKeys | null;
  /** Tells the user something about the file. */
  readonly note: (text: string) => void;
  /** Throws the error, which was found before anything was appended. */
  readonly refuse: (error: unknown) => never;
}

interface Target {
  readonly client: TidelineClient;
  readonly topic: string;
  readonly declaration: TopicDeclaration | null;
  /** The value of `--batch`. */
  readonly recordsMax: number;
  readonly position: ImportPosition;
}

/** The records of a file that were not appended. */
interface Omitted {
  /** The exported entries that have expired, or are too large. */
  readonly left: number;
  /** The rows that later rows replace, and for which a transaction had no room. */
  readonly replaced: number;
}

/** Runs `work` with a progress bar. Its `step` throws after Ctrl+C. On any failure, this prints what was appended and how to resume. */
const withProgress = async (
  total: number,
  work: (step: (done: number) => void) => Promise<void>,
  reportOf: (error: unknown) => string | null,
): Promise<void> => {
  const progress = startProgress('importing', total);
  let isInterrupted = false;
  const interrupt = (): void => {
    isInterrupted = true;
  };
  process.once('SIGINT', interrupt);
  try {
    await work((done) => {
      progress.update(done);
      if (isInterrupted) throw new Error('interrupted');
    });
    progress.update(total);
    progress.finish();
  } catch (error) {
    progress.finish();
    const report = reportOf(error);
    if (report !== null) process.stderr.write(`tideline: ${report}\n`);
    await asWrite(Promise.reject(error as Error));
  } finally {
    process.off('SIGINT', interrupt);
  }
};

/** Reads the file, and counts its repeated keys anew. */
async function* countedKeysIn({ read, repeats }: CheckedFile): ReturnType<CheckedFile['read']> {
  repeats?.clear();
  for await (const records of read()) {
    for (const record of records) if (typeof record?.key === 'string') repeats?.add(record.key, record.line!);
    yield records;
  }
}

const appendInOrder = async (file: CheckedFile, { client, topic, recordsMax, position }: Target): Promise<Omitted> => {
  const batches = new AppendedBatches(client, topic, recordsMax, position);
  let before = position.records;
  let left = 0;
  const work = async (step: (done: number) => void): Promise<void> => {
    let shown = -1;
    for await (const records of countedKeysIn(file))
      for (const record of records) {
        if (before > 0) before--;
        else if (record === null) left++;
        else await batches.add(record);
        if (position.records + left > shown) step((shown = position.records + left));
      }
    await batches.flush();
  };
  await withProgress(file.total, work, (error) => batches.reportOf(error, file.total, file.isOfView));
  return { left, replaced: 0 };
};

/** Resolves with the reason if the constraints cannot be checked ahead. Nothing is appended then. */
const appendByNeeds = async (file: CheckedFile, target: Target): Promise<Omitted | string> => {
  const constraints = target.declaration?.constraints;
  const ofOlderNode = 'a node before 0.6.0 cannot check constraints ahead';
  if (constraints === undefined) return ofOlderNode;
  const { total, isOfView } = file;
  const staged = await StagedRows.open();
  const rows = new ConstrainedImport({ ...target, total, isOfView, constraints }, staged);
  try {
    try {
      if (!(await rows.stage(countedKeysIn(file))))
        return 'it has a record with a condition, or one that clears the view, so its constraints cannot be checked ahead';
      rows.plan(file.note);
    } catch (error) {
      if (isTidelineError(error, 'unsupported-version')) return ofOlderNode;
      file.refuse(error);
    }
    await withProgress(
      total,
      (step) => rows.write(step),
      (error) => rows.reportOf(error),
    );
    return { left: rows.nulls, replaced: rows.leftOut };
  } finally {
    staged.close();
  }
};

/** Appends a file's records: in their order, or for a topic with constraints in an order that obeys them. @throws (rejects) UsageError … */
export const appendFile = async (file: CheckedFile, given: Target): Promise<Omitted> => {
  const { position, declaration } = given;
  if (position.records > file.total) throw new UsageError(`--resume ${position}: the file has ${file.total} records`);
  if (declaration?.recordsMax === undefined) return appendInOrder(file, given);
  const target = { ...given, recordsMax: Math.min(given.recordsMax, declaration.recordsMax) };
  const outcome = await appendByNeeds(file, target);
  if (typeof outcome !== 'string') return outcome;
  file.note(`${outcome}; the records are appended in their order, and one that breaks a constraint stops the import`);
  return appendInOrder(file, target);
};
