import { NO_OFFSET, toTidelineError, type NodeId, type Offset, type Scheduler, type TidelineError } from '#kernel';
import type {
  Beat,
  BeatAnswer,
  DerivedReport,
  IntakeStatus,
  LogCopy,
  NodeProblem,
  ServedCode,
  OutletStatus,
  SplitObstacle,
  ViewReport,
} from '#wire';
import type { ControllerCalls } from './cluster-admin.js';

export const BEAT_EVERY_MS = 1_000;
/** A problem is a node's own once this many answers in a row say so. Other nodes need that long to report a problem that they share. */
const OWN_AFTER_ANSWERS = 3;
/** A beat has at most so many problems, with details of at most so many characters. */
const PROBLEMS_MAX = 100;
const DETAIL_CHARS_MAX = 2000;

/** The facts about a node that do not change while it runs. */
export type NodeIdentity = Pick<
  Beat,
  'holds' | 'node' | 'directory' | 'addresses' | 'region' | 'zone' | 'program' | 'filesMax'
>;

/** The copies of the cluster's logs and views that a node has. */
export interface LogCopies {
  logCopies(): readonly LogCopy[];
  /** The offset up to which the node has acted on the metadata. */
  readonly metadataOffset: Offset;
}
export interface ViewCopies {
  viewCopies(): readonly ViewReport[];
  /** The names of the registered projections and derived views. */
  readonly viewNames?: readonly string[] | undefined;
  /** The code by which the host answers and validates now. */
  readonly servedCode?: readonly ServedCode[];
  derivedCopies?(): readonly DerivedReport[];
  splitObstacles?(): readonly SplitObstacle[];
  /** The bytes of all views, with derived ones and those that are being built. */
  readonly viewBytes: number;
  /** The bytes of all views at which writes are refused; absent if there is no limit. */
  readonly viewBytesMax?: number | undefined;
}
export interface ClockReport {
  readonly wrongClock: Beat['wrongClock'];
}

export interface BeatsOptions {
  readonly controller: ControllerCalls;
  readonly scheduler: Scheduler;
  readonly identity: NodeIdentity;
  /** Returns the free and total bytes of the disk and of the memory for views, of which the views use `viewBytes`. */
  readonly room: (viewBytes: number) => Pick<Beat, 'disk' | 'memory'>;
  readonly logs?: LogCopies;
  readonly clocks?: ClockReport;
  /** Called when the cluster no longer accepts this node. */
  readonly onRefused?: (error: TidelineError) => void;
}

/** Reports this node's state to the leader of group 0 once a second, and receives the cluster's state in the answer. */
export class Beats {
  /** Set by the host of the views of this process, if there is one. */
  views: ViewCopies | null = null;
  /** Set where the process has declared topics. */
  declared: { readonly checkedNames: readonly string[]; readonly constraintNames: readonly string[] } | null = null;
  /** The intakes of this process. One has a status while it runs here. */
  readonly intakes = new Set<{ readonly statuses: readonly IntakeStatus[] }>();
  /** Set where the process runs outlets. */
  outlets: { readonly statuses: readonly OutletStatus[] } | null = null;
  /** Set where the process publishes topics to Kafka. */
  publisher: ({ readonly statuses: readonly OutletStatus[] } & Pick<Beat, 'published'>) | null = null;
  /** The parts of the process that know of problems. */
  readonly problemSources = new Set<() => readonly NodeProblem[]>();
  /** Null until the first beat is answered. */
  lastAnswer: BeatAnswer | null = null;
  /** The number of answers in a row that have named each problem as this node's own. */
  private answersByOwnProblem = new Map<string, number>();
  private readonly listeners = new Set<(answer: BeatAnswer) => void>();
  private cancelNext: () => void = () => undefined;
  private waiting = false;
  private isStopping = false;

  constructor(private readonly options: BeatsOptions) {}

  get node(): NodeId {
    return this.options.identity.node;
  }

  /** Whether the node has this problem while enough others do not, so that those serve better. */
  isAloneWith(code: string): boolean {
    return (this.answersByOwnProblem.get(code) ?? 0) >= OWN_AFTER_ANSWERS;
  }

  start(): void {
    this.cancelNext = this.options.scheduler.after(BEAT_EVERY_MS, () => this.beat());
  }

  /** Calls the listener with each answer. Returns a function that removes the listener. */
  onAnswer(listener: (answer: BeatAnswer) => void): () => void {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }

  /**
   * Tells the cluster now, and with each further beat, that this node is stopping. It then gets no more leaderships, and a node without a
   * log counts as away. It never rejects.
   */
  async announceStop(): Promise<void> {
    if (this.isStopping) return;
    this.isStopping = true;
    await this.options.controller.beat(this.report()).catch(() => undefined);
  }

  close(): void {
    this.cancelNext();
    this.listeners.clear();
  }

  private beat(): void {
    this.start();
    if (this.waiting) return;
    this.waiting = true;
    const answered = (answer: BeatAnswer | null): void => {
      this.waiting = false;
      if (answer === null) return;
      this.lastAnswer = answer;
      const before = this.answersByOwnProblem;
      this.answersByOwnProblem = new Map(answer.ownProblems?.map((code) => [code, (before.get(code) ?? 0) + 1]));
      for (const listener of this.listeners) listener(answer);
    };
    // A lost beat is not retried, because the next one follows.
    this.options.controller.beat(this.report()).then(answered, (thrown: unknown) => {
      answered(null);
      const error = toTidelineError(thrown);
      if (error.code === 'directory-foreign') this.options.onRefused?.(error);
    });
  }

  private report(): Beat {
    const { identity, room, logs, clocks } = this.options;
    const views = this.views?.viewCopies() ?? [];
    const wrongClock = clocks?.wrongClock ?? null;
    const metadataOffset = logs?.metadataOffset ?? NO_OFFSET;
    const splitObstacles = this.views?.splitObstacles?.() ?? [];
    const { viewBytes = 0, viewBytesMax, viewNames, servedCode = [] } = this.views ?? {};
    const derivedViews = this.views
      ?.derivedCopies?.()
      .map((view) => ({ ...view, obstacle: view.obstacle.slice(0, DETAIL_CHARS_MAX) }));
    const problems = [...this.problemSources]
      .flatMap((source) => source())
      .slice(0, PROBLEMS_MAX)
      .map((problem) => ({ ...problem, detail: problem.detail.slice(0, DETAIL_CHARS_MAX) }));
    const outlets = [this.outlets, this.publisher].flatMap((each) => each?.statuses ?? []);
    const intakes = [...this.intakes].flatMap(({ statuses }) => statuses);
    return {
      ...identity,
      problems,
      ...(viewNames !== undefined && { viewNames }),
      ...(servedCode.length > 0 && { servedCode }),
      ...(derivedViews !== undefined && { derivedViews }),
      ...(this.declared && { checkedTopics: this.declared.checkedNames, constraints: this.declared.constraintNames }),
      ...(intakes.length > 0 && { intakes }),
      ...(outlets.length > 0 && { outlets }),
      ...(this.publisher && { published: this.publisher.published }),
      ...(this.isStopping && { isStopping: true }),
      viewBytes,
      ...room(viewBytes),
      ...(viewBytesMax !== undefined && { viewBytesMax }),
      ...(splitObstacles.length > 0 && { splitObstacles }),
      logs: logs?.logCopies() ?? [],
      views,
      wrongClock,
      metadataOffset,
    };
  }
}
