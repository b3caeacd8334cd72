/* Prints what new declarations will change and what is wrong with them, for `apply` and `deploy`. */
import type { DataFinding, DataScope, DataTrial, DeclarationFinding, Release, ViewStep } from '#view-files';
import { commentOf, failIfStopped, scriptOf, type DatabaseTrial } from './database-trial.js';
import { ExitCode } from './exit-code.js';
import { printRows, type OutputFormat } from './output.js';
import type { Session } from './session.js';
import { terminalText } from './terminal-text.js';
import { rowOfStep, type PlannedStep } from './topic-plan.js';

export interface DeclarationChanges {
  readonly release: Release;
  readonly steps: readonly PlannedStep[];
  /** The line to print if there are no steps, or null. */
  readonly withoutSteps: string | null;
  readonly views: readonly ViewStep[];
  /** The stored data that are tried; null if this is no dry run. */
  readonly data: DataScope | 'none' | null;
  readonly tryDatabase: DatabaseTrial | null;
  /** If it is present, it gets all that is printed, as lines of text. */
  readonly say?: (line: string) => void;
}

const isRejected = ({ action }: ViewStep): boolean => action.endsWith('be rejected') || action === 'changed code';

const lineOfStep = ({ view, action, from, to, note }: ViewStep): string => {
  const versions = from === null || from === to ? `version ${to}` : `version ${from} to ${to}`;
  return `view ${view}, ${versions}: ${action}${note === null ? '' : `: ${note}`}`;
};

const lineOfFinding = ({ topic, stored, action, count, of, note }: DataFinding): string =>
  action === 'not read'
    ? `topic ${topic}: its ${stored} are not read${of > 0 ? ` beyond the first ${of}` : ''}: ${note}`
    : `topic ${topic}: ${count} of ${of} ${stored} ${action}, such as ${note}`;

const lineOfRemark = ({ topic, action, note }: DeclarationFinding): string =>
  `${action === 'is wrong' ? '' : 'warning: '}topic ${topic}: ${note}`;

/** Fails the command if there are findings, and says what to do about their topics. */
const failFor = (findings: readonly { readonly topic: string }[], advice: string): void => {
  if (findings.length === 0) return;
  process.stderr.write(`tideline: ${advice}: ${[...new Set(findings.map(({ topic }) => topic))].join(', ')}\n`);
  process.exitCode = ExitCode.Failed;
};

const isUnindexable = ({ action }: DataFinding): boolean => action === 'cannot be updated';
const isBreach = ({ action }: DataFinding): boolean => action === 'break a constraint';
/** These findings are only warnings. */
const HARMLESS: readonly DataFinding['action'][] = ['are skipped', 'are of an earlier declaration', 'not read'];
const isHarmful = (finding: DataFinding): boolean =>
  !HARMLESS.includes(finding.action) && !isBreach(finding) && !isUnindexable(finding);

const linesOfTrial = ({ findings, entries, records }: DataTrial): string[] =>
  findings.length === 0 && entries + records > 0
    ? [`the stored data fit: ${entries} entries and ${records} records`]
    : findings.map(lineOfFinding);

/** With a database, the whole output is a script for psql, which must not run a stored key that a line quotes. */
export const sayerOf = (format: OutputFormat, isScript: boolean): ((line: string) => void) => {
  if (format === 'json') return () => undefined;
  return isScript ? (line) => console.log(commentOf(line)) : console.log;
};

/** Sets the exit code if it finds a fault. */
export const reportDeclarations = async (
  { client, format: asked }: Session,
  { release, steps, withoutSteps, views, data, tryDatabase, say: ownSay }: DeclarationChanges,
): Promise<void> => {
  const format = ownSay ? 'table' : asked;
  const say = ownSay ?? sayerOf(format, tryDatabase !== null);
  if (views.length > 0) say('when the nodes restart with these declarations:');
  for (const step of views) say(terminalText(lineOfStep(step)));
  const trial = data === null ? null : await release.dryRun(client, data);
  const findings = trial?.findings ?? [];
  for (const line of trial === null ? [] : linesOfTrial(trial)) say(terminalText(line));
  const mistakes = trial?.ofViews ?? [];
  for (const { note } of mistakes) say(terminalText(note));
  const remarks = trial?.ofDeclarations ?? [];
  for (const finding of remarks) say(terminalText(lineOfRemark(finding)));
  const database = await tryDatabase?.(client);
  if (format === 'json')
    printRows(
      format,
      [...steps, ...views, ...findings, ...mistakes, ...remarks, ...(database?.findings ?? [])].map((step) => ({
        ...step,
      })),
    );
  else if (steps.length > 0) printRows(format, steps.map(rowOfStep), say);
  else if (!findings.some(isHarmful) && withoutSteps !== null) say(withoutSteps);
  if (database !== undefined) {
    if (format !== 'json') (ownSay ?? console.log)(scriptOf(database).join('\n'));
    failIfStopped(database);
  }
  const rejected = views.filter(isRejected).map(({ view }) => view);
  if (rejected.length > 0) {
    process.stderr.write(`tideline: correct these views before the nodes restart: ${rejected.join(', ')}\n`);
    if (data !== null) process.exitCode = ExitCode.Failed;
  }
  failFor(findings.filter(isHarmful), 'give these topics an upgrade for their stored data, or correct their schemas');
  failFor(findings.filter(isBreach), 'change or delete the entries that break constraints in these topics');
  failFor(
    findings.filter(isUnindexable),
    'change the entries that cannot be updated, or take their fields out of the indexes and constraints of these topics',
  );
  failFor(
    remarks.filter(({ action }) => action === 'is wrong'),
    'correct the declarations of these topics',
  );
  if (mistakes.some(({ action }) => action === 'will halt')) {
    process.stderr.write('tideline: a view would halt at the stored data, so correct its function first\n');
    process.exitCode = ExitCode.Failed;
  }
};
