import type { DeadLetter, LateEvent, View, ViewList } from '#api';
import type { ViewDescription } from '#client';
import type { Command } from 'commander';
import { ExitCode, UsageError } from '../exit-code.js';
import { printObject, printRows, sizeText, timeText } from '../output.js';
import { nodeTimeoutMsOf, restJson } from '../rest.js';
import { asWrite, countOption, formatOf, withClient } from '../session.js';
import { viewsOfOneNode } from '../views-of-node.js';

const SKIP_NOTES = `
A node remembers stopped calls in stopped-calls.json, until its --views change.
If it cannot stop a call, as inside an async function, it ends its process, and
halts the view when it is started again. A node inside your application
remembers only such a call, and only for one start. With Node's --inspect,
there is no limit.`;

const LIST_LIMIT = '100';
const LIST_LIMIT_MAX = 1_000_000;
const PAGE = 1000;
const ONE_NODE_HELP = `
Versions and states are those that one node sees, and nodes differ during a deployment. In a cluster of
several, stderr names the node; --address chooses it.`;

const lagOf = ({ stats, projection }: ViewDescription): number | null =>
  projection?.stream
    ? projection.stream.lag
    : (stats?.partitions.reduce((sum, { commitOffset, offset }) => sum + Math.max(0, commitOffset - offset), 0) ??
      null);

const etaText = (seconds: number | null): string => (seconds === null ? 'no ETA yet' : `ETA ${seconds} s`);

/** Returns the number of a rejected version beside which another one serves. A version's rejection begins with its number. */
const rejectedSuccessorOf = ({ projection }: ViewDescription): number | null => {
  const [, version] = /^version (\d+) /.exec(projection?.rejection ?? '') ?? [];
  return Number(version) > (projection?.version ?? 0) ? Number(version) : null;
};

/** Returns the state of the served version, and that of its successor. `loading` is the view's text of `loadingTexts`. */
const statesOf = (view: ViewDescription, loading?: string): { state: string; building: string | null } => {
  const { state = 'live', building = null, halted = [], version } = view.projection ?? {};
  const rejected = rejectedSuccessorOf(view);
  if (rejected !== null)
    return { state: halted.length > 0 ? 'halted' : 'live', building: `version ${rejected}: rejected` };
  if (state !== 'halted' && view.projection?.stream?.problem) return { state: 'paused', building: null };
  const handover = view.projection?.stream?.handover;
  if (state !== 'halted' && handover) return { state: 'handover', building: `version ${handover.to}: takes over` };
  if (state === 'live' && building === null && view.projection?.stream?.waitsFor) return { state: 'waiting', building };
  if (loading !== undefined && (building === null || building.version === version))
    return { state: 'loading', building: loading };
  if (building === null) return { state, building };
  const progress = loading ?? `${building.percent} %, ${etaText(building.etaSeconds)}`;
  return { state, building: `version ${building.version}: ${progress}` };
};

const rowOf = (view: ViewDescription, loading?: string): Record<string, unknown> => ({
  view: view.view,
  kind: view.projection?.derived ? 'derived' : view.projection?.stream ? 'stream' : view.kind,
  topic: view.topic,
  version: view.projection?.version ?? null,
  ...statesOf(view, loading),
  entries: view.stats?.entries ?? null,
  bytes: view.stats?.bytes ?? null,
  lag: lagOf(view),
  deadLetters: view.projection?.deadLetters ?? null,
});

/** Returns the progress of views that are loading, by name. Only REST reports it, so the map is empty if REST cannot be reached. */
export const loadingTexts = async (
  command: Command,
  { withReasons = false } = {},
): Promise<ReadonlyMap<string, string>> => {
  const { views } = await restJson<ViewList>(command, 'GET', '/v1/views').catch((): ViewList => ({ views: [] }));
  const texts = new Map<string, string>();
  for (const { view, restoring = [] } of views) {
    if (restoring.length === 0) continue;
    const percent = Math.min(...restoring.map((each) => each.percent ?? 0));
    const seconds = restoring.map((each) => each.etaSeconds ?? Infinity);
    const longest = Math.max(...seconds);
    const progress = `${percent} %, ${etaText(longest === Infinity ? null : longest)}`;
    const reason = restoring.find(({ problem }) => problem)?.problem;
    texts.set(view, !reason ? progress : withReasons ? `waits: ${reason}` : `waits, see view describe ${view}`);
  }
  return texts;
};

/** Returns the description for programs: the row with the building version, the halts and the partitions in full. */
const objectOf = (view: ViewDescription): Record<string, unknown> => {
  const { projection, stats } = view;
  return {
    ...rowOf(view),
    kind: view.kind,
    state: projection?.state ?? 'live',
    building: projection?.building ?? null,
    halted: projection?.halted ?? [],
    rejection: projection?.rejection || null,
    ...(projection?.eventsSince && { eventsSince: projection.eventsSince }),
    ...(stats?.by && { by: stats.by }),
    ...(stats?.indexesStart && { indexesStart: stats.indexesStart }),
    indexes: projection?.indexes ?? [],
    ...(projection?.sorted && { sorted: projection.sorted }),
    ...(projection?.derived && { derived: projection.derived }),
    ...(projection?.stream && { stream: projection.stream }),
    ...(stats?.memory && { memory: stats.memory }),
    partitions: stats?.partitions ?? [],
  };
};

const memoryText = ({ entries, indexes, workingState }: NonNullable<View['memory']>): string =>
  `entries ${sizeText(entries)}, indexes ${sizeText(indexes)}, working state ${sizeText(workingState)}`;

const flowText = (name: string, { lag, problem }: { readonly lag: number | null; readonly problem: string }): string =>
  `${name} (lag ${lag ?? 'unknown'}${problem && `: ${problem}`})`;

const droppedLineOf = (sources: readonly { readonly lateEvents: number }[]): { readonly lateEvents?: string } => {
  const count = sources.reduce((sum, { lateEvents }) => sum + lateEvents, 0);
  return count === 0 ? {} : { lateEvents: `${count}, dropped because their windows had ended more than keepMs before` };
};

/** Describes the sources of a derived view, the topic that it publishes to, and the transaction that it waits for. */
const flowsOf = ({
  sources,
  publishTo,
  isWhole,
  waitsFor,
  start,
}: NonNullable<NonNullable<ViewDescription['projection']>['derived']>) => ({
  sources: sources.map((source) => flowText(source.kind === 'table' ? source.view : source.topic, source)).join(', '),
  ...droppedLineOf(sources),
  ...(publishTo && { publishTo: flowText(publishTo.topic, publishTo) }),
  ...(isWhole === false && { whole: 'no: its rows may show a part of a transaction' }),
  ...(waitsFor && { waitsFor }),
  ...(start && { start }),
});

type Stream = NonNullable<NonNullable<ViewDescription['projection']>['stream']>;

const lateText = ({ partition, offset, key, countedAt }: NonNullable<Stream['lastLate']>): string =>
  `${partition}:${offset}${key === null ? '' : `, key ${JSON.stringify(key)}`}, counted at ${timeText(countedAt)}`;

const delayText = ({ measuredMs, coveringMs, topics }: NonNullable<Stream['lateDelay']>): string => {
  const seen = `up to ${measuredMs} ms`;
  if (coveringMs === null) return `${seen}, which no delayMs covers`;
  return topics.length === 0 ? seen : `${seen}; delayMs: ${coveringMs} on ${topics.join(', ')} would have covered it`;
};

const waitText = ({ stream, partition, reason, seconds }: NonNullable<Stream['waitsFor']>): string =>
  `${stream ?? 'another stream'}, partition ${partition}, for ${seconds} s${reason && `: ${reason}`}`;

const streamLinesOf = ({
  to,
  clock,
  waitsFor,
  lateEvents,
  lastLate,
  lateDelay,
  lateAheadMs,
  lateTo,
  delayMs,
  fullKeys,
  ...flow
}: Stream): Record<string, unknown> => ({
  to: flowText(to, flow),
  ...(lateTo !== undefined && { lateTo }),
  ...(delayMs !== undefined && { delayMs }),
  ...(clock && {
    time: `${clock.time === null ? 'none yet' : timeText(clock.time)}${clock.isHistory ? ' (reads history)' : ''}`,
    waitingEvents: clock.waitingEvents,
  }),
  ...(waitsFor && { waitsFor: waitText(waitsFor) }),
  lateEvents,
  ...(lastLate && { lastLate: lateText(lastLate) }),
  ...(lateDelay && { lateDelay: delayText(lateDelay) }),
  ...(lateAheadMs !== undefined && { lateAhead: `timestamps up to ${lateAheadMs} ms ahead of their append` }),
  ...(fullKeys && { skippedAtKeyLimit: fullKeys.events }),
});

const pathOf = (view: string, rest: string): string => `/v1/views/${encodeURIComponent(view)}/${rest}`;

/** `partition:offset` as the list has it; a number alone is an offset of partition 0. */
const positionOption = (text: string): string => {
  const position = text.includes(':') ? text : `0:${text}`;
  if (!/^\d{1,5}:\d{1,16}$/.test(position)) throw new UsageError(`--offset ${text}: partition:offset, such as 0:17`);
  return position;
};

interface WhichOptions {
  readonly offset?: string;
  readonly all?: boolean;
}

/** Returns the position of one skipped event, or null for all. */
const whichOption = ({ offset, all }: WhichOptions): string | null => {
  if ((offset === undefined) === (all !== true)) throw new UsageError('say which: --offset PARTITION:OFFSET, or --all');
  return offset === undefined ? null : positionOption(offset);
};

interface DeadLetterAction {
  readonly name: 'replay' | 'discard';
  readonly description: string;
  /** The help text of --all. */
  readonly all: string;
  /** The line for stderr if events or rows are left after --all. */
  readonly leftNote?: string;
}

const ACTIONS: readonly DeadLetterAction[] = [
  {
    name: 'replay',
    description: "retry a view's skipped events, after its code is fixed on every node",
    all: 'retry all skipped events',
  },
  {
    name: 'discard',
    description: "give up a view's skipped events for good; their records stay in the log",
    all: 'discard all events that have failed so far; a view that has halted with too many goes on',
    leftNote: 'those are newer events, or rows of tables, which stay listed until they are corrected',
  },
];

const registerAction = (view: Command, { name: action, description, all, leftNote }: DeadLetterAction): void => {
  view
    .command(action)
    .description(description)
    .argument('<view>')
    .option('--offset <partition:offset>', `${action} only this event; a bare number is an offset in partition 0`)
    .option('--all', all)
    .action(async (name: string, options: WhichOptions, command: Command) => {
      const position = whichOption(options);
      const format = formatOf(command);
      const send = <Answer>(path: string): Promise<Answer> =>
        asWrite(restJson<Answer>(command, 'POST', pathOf(name, `dead-letters/${path}`)));
      if (position !== null) {
        const done = await send<{ applied?: boolean }>(`${position}/${action}`);
        printObject(format, format === 'json' || action === 'replay' ? done : { discarded: position });
        if (done.applied === false) process.exitCode = ExitCode.Failed;
        return;
      }
      const done = await send<{ deadLetters: number; more: boolean }>(action);
      const left = `${done.deadLetters}${done.more ? ' or more' : ''}`;
      printObject(format, format === 'json' ? done : { 'dead letters left': left });
      if (done.deadLetters === 0) return;
      process.exitCode = ExitCode.Failed;
      if (leftNote !== undefined) process.stderr.write(`tideline: ${leftNote}\n`);
    });
};

/** Reads the pages of a list, up to `--limit`. */
const listedEvents = async <Listed>(
  command: Command,
  path: string,
  options: { readonly limit: string },
): Promise<Listed[]> => {
  type Page = { readonly events: readonly Listed[]; readonly cursor: string | null };
  const limit = countOption('--limit', options.limit, { min: 1, max: LIST_LIMIT_MAX });
  const events: Listed[] = [];
  for (let cursor: string | null = ''; cursor !== null && events.length < limit;) {
    const query = new URLSearchParams({ limit: String(Math.min(PAGE, limit - events.length)), cursor });
    if (cursor === '') query.delete('cursor');
    query.set('timeoutMs', String(nodeTimeoutMsOf(command)));
    const page: Page = await restJson<Page>(command, 'GET', `${path}?${query.toString()}`);
    events.push(...page.events);
    cursor = page.cursor;
  }
  return events;
};

const registerDeadLetterCommands = (view: Command): void => {
  view
    .command('dead-letters')
    .description('list the events that a view has skipped, and the rows that a derived view leaves out')
    .argument('<view>')
    .option('-n, --limit <n>', 'maximum number of events and rows', LIST_LIMIT)
    .action(async (name: string, options: { limit: string }, command: Command) => {
      const events = await listedEvents<DeadLetter>(command, pathOf(name, 'dead-letters'), options);
      const format = formatOf(command);
      printRows(
        format,
        format === 'json'
          ? events.map((event) => ({ ...event }))
          : events.map(({ position, isRow, type, key, attempts, error, place = '' }) => ({
              position: isRow ? 'row' : position,
              type,
              key,
              attempts,
              error,
              place,
            })),
      );
    });
  view
    .command('late-events')
    .description('list the events that came too late for a stream; each partition keeps its last 1,000')
    .argument('<view>', 'the stream, as stream.NAME')
    .option('-n, --limit <n>', 'maximum number of events', LIST_LIMIT)
    .action(async (name: string, options: { limit: string }, command: Command) => {
      const events = await listedEvents<LateEvent>(command, pathOf(name, 'late-events'), options);
      const hasAhead = events.some(({ aheadMs }) => aheadMs !== undefined);
      const format = formatOf(command);
      printRows(
        format,
        format === 'json'
          ? events.map((event) => ({ ...event }))
          : events.map(({ position, type, key, timestamp, lateMs, aheadMs }) => ({
              position,
              type,
              key,
              timestamp: timeText(timestamp),
              lateMs,
              ...(hasAhead && { aheadMs }),
            })),
      );
    });
  for (const action of ACTIONS) registerAction(view, action);
  view
    .command('skip')
    .description(
      'let a view go on that has halted because a function did not return; those records are listed as skipped events',
    )
    .argument('<view>')
    .addHelpText('after', SKIP_NOTES)
    .action(async (name: string, _options: unknown, command: Command) => {
      const asked = restJson<{ skipped: Record<string, unknown>[] }>(command, 'POST', pathOf(name, 'skip'));
      printRows(formatOf(command), (await asWrite(asked)).skipped);
    });
};

export const registerViewCommands = (program: Command): void => {
  const view = program
    .command('view')
    .description(
      'map views, projections, derived views and streams: list, describe, dead-letters, late-events, replay, discard, skip',
    );
  view
    .command('list')
    .description('list all views with their kind, version, state, entries, lag and build progress')
    .addHelpText('after', ONE_NODE_HELP)
    .action(async (_options: unknown, command: Command) => {
      await withClient(command, async ({ client, format }) => {
        const [views, loading] = await Promise.all([viewsOfOneNode(command, client), loadingTexts(command)]);
        const rows = views.map((each) => rowOf(each, loading.get(each.view)));
        printRows(format, format === 'json' ? views.map(objectOf) : rows);
      });
    });
  view
    .command('describe')
    .description('show a view in detail, including the progress of a version that is being built')
    .addHelpText('after', ONE_NODE_HELP)
    .argument('<view>')
    .action(async (name: string, _options: unknown, command: Command) => {
      await withClient(command, async ({ client, format }) => {
        const found = (await viewsOfOneNode(command, client)).find((each) => each.view === name);
        if (found === undefined) {
          process.stderr.write(`tideline: no view is named ${name}\n`);
          process.exitCode = ExitCode.Failed;
          return;
        }
        if (format === 'json') {
          printObject(format, objectOf(found));
          return;
        }
        const { projection, stats } = found;
        printObject(format, {
          ...rowOf(found, (await loadingTexts(command, { withReasons: true })).get(name)),
          ...(stats?.memory && { memory: memoryText(stats.memory) }),
          ...(stats?.by && { by: stats.by.map((fields) => `[${fields.join(', ')}]`).join(' ') }),
          ...(projection !== null && { indexes: projection.indexes.join(', ') || null, archive: projection.archive }),
          ...(projection?.sorted && { sorted: projection.sorted.join(', ') }),
          ...(stats?.indexesStart && { indexesStart: stats.indexesStart }),
          ...(projection?.derived && flowsOf(projection.derived)),
          ...(projection?.stream && streamLinesOf(projection.stream)),
          ...(projection?.eventsSince && { eventsSince: new Date(projection.eventsSince).toISOString() }),
          ...(projection?.rejection && { rejection: projection.rejection }),
        });
        for (const { partition, offset, reason } of projection?.halted ?? [])
          console.log(`halted at ${partition}:${offset}: ${reason}`);
        if (!stats?.partitions.length) return;
        console.log('');
        printRows(
          format,
          stats.partitions.map(({ partition, offset, commitOffset, entries, bytes, digest }) => ({
            partition,
            offset,
            commit: commitOffset,
            entries,
            bytes,
            digest,
          })),
        );
      });
    });
  registerDeadLetterCommands(view);
};
