import { Logger } from '@nestjs/common';
import type { Catalog } from '#catalog';
import { takeoverCheck } from '#cluster';
import type { LogPorts } from '#command-log';
import { toTidelineError, shownViewOf, withheld, type ProblemCode } from '#kernel';
import { FaultJudge, sharedCheck, type CheckResult, type Fault, type HealthRegistry, type Machine } from '#platform';
import type { PartitionHealth, ProjectionDescription } from '#views';
import type { NodeProblem } from '#wire';
import type { ArchiveCopy } from './archive/archive-copy.js';
import { buildObstacleOf, firstBuildsOf } from './derived/derived-builds.js';
import { derivedSuspectsOf } from './derived/derived-suspects.js';
import type { DerivedViews } from './derived/derived-views.js';
import type { Intake } from './intake/intake.js';
import { lagProblems } from './lag-problems.js';
import { LagWatch } from './lag-watch.js';
import type { HostedViews } from './partition/hosted-views.js';
import { LAG_RECORDS_MAX, type LagSuspect } from './partition/lag-suspect.js';
import { logSuspectsOf } from './reads/log-suspects.js';
import { LeftOutLog, leftOutOf, leftOutProblem } from './left-out-rows.js';
import type { MemoryBudget } from './memory/memory-budget.js';
import { misplacedKeyProblems } from './misplaced-keys.js';
import { StreamProblemLog, streamProblems } from './stream-problems.js';
import type { HostedStreams } from './streams/hosted-streams.js';

/** The other nodes need this many seconds to report that they are far behind too. */
const SHARED_LAG_LOOKS = 3;
/** The catalog is asked this often, and has failed if an answer takes longer. */
const PING_EVERY_MS = 2_000;
const LOOK_EVERY_MS = 1_000;
/** The check `view-lag` describes this many lags. The status has all of them. */
const LAGS_SHOWN_MAX = 3;

const healthText = ({ view, partition, restoring, problem }: PartitionHealth): string => {
  if (problem !== null) return problem;
  const how = restoring === null ? 'is being built' : `${restoring.percent} % restored, from ${restoring.source}`;
  return `view ${shownViewOf(view)}, partition ${partition}: ${how}`;
};

const copyText = ({ source: { view, partition }, copied, problem }: ArchiveCopy): string => {
  const lacks = `the archive of view ${shownViewOf(view)}, partition ${partition} lacks entries of other hosts`;
  return problem === null ? `${lacks}; ${copied} are copied` : `${lacks}, and does not get them: ${problem}`;
};

/** The part of ViewHost whose health is judged. */
export interface JudgedHost {
  readonly hosted: HostedViews;
  readonly derived: DerivedViews;
  readonly streams: Pick<HostedStreams, 'writers'>;
  readonly memory: MemoryBudget;
  readonly intake: Pick<Intake, 'suspects'> | null;
}

/**
 * The health checks of the views and their catalog, and the problems that the node reports to the cluster. Views are deterministic and a
 * database may be shared, so their faults take no node out of service. A node waits for its views only at its start.
 */
export class ViewHealth {
  private readonly judge: FaultJudge;
  private catalogError: string | null = null;
  private isPinging = false;
  private cancelPing: () => void = () => undefined;
  private readonly leftOutLog: LeftOutLog;
  private readonly streamLog: StreamProblemLog;
  private cancelLook: () => void = () => undefined;
  private readonly views: HostedViews;
  private readonly lagWatch: LagWatch;
  /** The number of looks in a row that have found a view far behind its log. */
  private farLooks = 0;
  /** Describes the views and intakes whose default reads failed at the last look, without confidential parts. */
  private lagTexts: readonly string[] = [];

  constructor(
    private readonly host: JudgedHost,
    private readonly catalog: Catalog,
    private readonly ports: LogPorts,
    private readonly machine: Machine,
  ) {
    this.views = host.hosted;
    this.lagWatch = new LagWatch(machine.clock, this);
    this.judge = new FaultJudge(machine.clock, 0);
    this.leftOutLog = new LeftOutLog(machine.clock, (line) => new Logger('Views').warn(line));
    this.streamLog = new StreamProblemLog(machine.clock, (line) => new Logger('Views').warn(line));
  }

  /** `isDue` tells whether a topic is about to be created. */
  start(health: HealthRegistry, isDue: (topic: string) => boolean): void {
    const { views, catalog } = this;
    const { beats, cluster, localNode } = this.ports;
    health.register('view-lag', () => this.checkLag());
    health.register('digest', () => sharedCheck(views.health.flatMap(({ problem }) => problem ?? [])));
    health.register('catalog', () => sharedCheck(this.catalogError === null ? [] : [this.catalogError], catalog.url));
    health.register('archive', () =>
      sharedCheck(this.archiveFaults, views.archiveCopies.map(copyText).join('; ') || undefined),
    );
    health.register('projections', () => sharedCheck(views.declaredProblems.map(({ detail }) => detail)));
    if (beats && cluster && !localNode)
      health.register('replicas', () => takeoverCheck(beats, cluster.describe().nodes));
    beats?.problemSources.add(() => this.problems.filter((each) => !this.awaitsTopic(each, isDue)));
    this.ping();
    this.look();
  }

  /** The status keeps a node's problems until its next report, so it would name this one when the view already answers. */
  private awaitsTopic({ code, view }: NodeProblem, isDue: (topic: string) => boolean): boolean {
    if (code !== 'view-rejected') return false;
    const { topic, derived, stream } = this.views.declared.get(view)?.report?.().description ?? {};
    const sources = [topic, ...(derived?.sources ?? []).map((source) => source.topic)];
    const targets = [derived?.publishTo?.topic, stream?.to, stream?.lateTo];
    return [...sources, ...targets].some((name) => name !== undefined && isDue(name));
  }

  get suspects(): LagSuspect[] {
    const { derived, intake } = this.host;
    return [...(intake?.suspects ?? []), ...logSuspectsOf(this.views), ...derivedSuspectsOf(derived)];
  }

  private look(): void {
    const { views, streamProblems: ofStreams } = this;
    this.cancelLook = this.machine.scheduler.after(LOOK_EVERY_MS, () => this.look());
    this.lagWatch.look();
    this.farLooks = (views.lagRecords ?? 0) > LAG_RECORDS_MAX ? this.farLooks + 1 : 0;
    this.leftOutLog.note(leftOutOf(views));
    const failing = this.lagWatch.lags.filter(({ failingMs }) => failingMs !== null);
    const lags = failing.length === 0 ? [] : lagProblems(failing, this.described, [...views.problems, ...ofStreams]);
    const told = lags.map((lag) => ({ ...lag, detail: withheld(lag.detail) }));
    this.streamLog.note([...ofStreams, ...told]);
    this.lagTexts = told.slice(0, LAGS_SHOWN_MAX).map(({ detail }) => detail);
  }

  private get described(): ProjectionDescription[] {
    return this.views.reports().map(({ description }) => description);
  }

  private get streamProblems(): NodeProblem[] {
    return streamProblems(this.described, this.host.streams.writers);
  }

  private checkLag(): CheckResult {
    const { views, judge, builds, lagTexts } = this;
    const lag = views.lagRecords;
    // A derived view may wait for a source that is being built, so the progress of either counts for both.
    const progress = `${views.progress} ${builds?.progress}`;
    if (lag === null) {
      const detail = views.health.map(healthText).join('; ') || 'the views are not open yet';
      return judge.failed({ detail, isOwn: false, progress });
    }
    const detail = `${lag} records behind`;
    if (lag <= LAG_RECORDS_MAX) {
      if (builds !== null)
        return judge.failed({ ...builds, detail: [builds.detail, ...lagTexts].join('; '), progress });
      judge.passed();
      // Writers that are too fast for one node are usually too fast for all, so the check lists such a lag and the node stays ready.
      return sharedCheck(lagTexts, detail);
    }
    // The node may have been alone with the code for another reason, such as the lag of its intake.
    const isOwn = this.farLooks >= SHARED_LAG_LOOKS && this.ports.beats?.isAloneWith('view-lag') === true;
    return judge.failed({ detail, isOwn, progress });
  }

  /** The derived views and indexes that are being built; null if there are none. */
  private get builds(): Fault | null {
    const nowMs = this.machine.clock.monotonicMs();
    const derived = firstBuildsOf(this.views);
    const indexed = new Set(this.views.indexing.map(({ source }) => shownViewOf(source.view)));
    const names = derived.map((view) => {
      const [{ name }, obstacle] = [view.placement.plan.definition, buildObstacleOf(view, nowMs)];
      return obstacle === '' ? name : `${name} (${obstacle})`;
    });
    const details = [
      ...(names.length > 0 ? [`being built from their sources: ${names.join(', ')}`] : []),
      ...(indexed.size > 0 ? [`indexes are being built: ${[...indexed].join(', ')}`] : []),
    ];
    // The build of an index waits for nothing, so it always makes progress.
    const progress = indexed.size > 0 ? nowMs : Math.max(...derived.map(({ progressMs }) => progressMs));
    return details.length === 0 ? null : { detail: details.join('; '), isOwn: false, progress };
  }

  private get archiveFaults(): string[] {
    const { archiveError, archiveCopies } = this.views;
    if (archiveError !== null) return [archiveError.message];
    const damage = this.catalog.damage();
    if (damage !== null) return [`${damage}, so reads of the archive leave it out`];
    return archiveCopies.filter(({ problem }) => problem !== null).map(copyText);
  }

  private get problems(): NodeProblem[] {
    const { catalogError, views } = this;
    const of = (code: ProblemCode, detail: string): NodeProblem[] => [{ code, view: '', detail }];
    const { heapProblem } = this.host.memory;
    const [archiveFault] = this.archiveFaults;
    const { lags } = this.lagWatch;
    const ofStreams = this.streamProblems;
    const ofViews = views.problems;
    const halted = new Set(ofViews.flatMap(({ code, view }) => (code === 'view-halted' ? view : [])));
    return [
      ...(catalogError !== null
        ? of('catalog-down', `the database does not answer, so expired entries wait in memory: ${catalogError}`)
        : archiveFault !== undefined
          ? of('archive-failing', archiveFault)
          : []),
      ...(lags.length === 0 ? [] : lagProblems(lags, this.described, [...ofViews, ...ofStreams])),
      ...(heapProblem === null ? [] : of('memory-full', heapProblem)),
      ...ofViews,
      ...leftOutOf(views).map((leftOut) => leftOutProblem(leftOut, halted.has(leftOut.view))),
      ...ofStreams,
      ...this.host.derived.waitProblems,
      ...misplacedKeyProblems(views),
    ];
  }

  private ping(): void {
    this.cancelPing = this.machine.scheduler.after(PING_EVERY_MS, () => this.ping());
    if (this.isPinging) {
      this.catalogError ??= `no answer within ${PING_EVERY_MS} ms`;
      return;
    }
    this.isPinging = true;
    const answered = (error: string | null): void => {
      this.isPinging = false;
      this.catalogError = error;
    };
    this.catalog.ping().then(
      () => answered(null),
      (thrown: unknown) => answered(toTidelineError(thrown).message),
    );
  }

  close(): void {
    this.cancelPing();
    this.cancelLook();
  }
}
