import { join } from 'node:path';
import { VERSION, viewNameOf, type Scheduler } from '#kernel';
import { Boundary, MISTAKE_KINDS, textOfFailure, textOfMistake, type Call, type Overrun } from '#views';
import type { DeclaredTopic, Mistake, ViewBoundary } from '#views';
import { filterBoundaryOf } from '../filters/row-filter.js';
import { STOPPED_CALLS_FILE, recallStoppedCalls, saveStoppedCalls, type CallMemory } from './stopped-calls.js';
import { followStrays } from './stray-errors.js';
import { watchCalls } from './watchdog.js';

const LOG_EVERY_MS = 1_000;

/** The part of a node's platform that a supervisor works with. */
export interface SupervisedNode {
  readonly options: { readonly viewTimeMax: number; readonly dataDir: string };
  readonly machine: { readonly scheduler: Scheduler; readonly hasThreads: boolean };
  readonly logger: { warn(message: string): void; error(message: string): void };
  /** Present if the process is the node's own. It keeps the process up for the uncaught errors for which a function returns true. */
  readonly errorClaims?: Set<(thrown: unknown, promise?: unknown) => boolean> | undefined;
}

export interface SupervisedCode {
  readonly views: readonly ViewBoundary[];
  /** The views of a release that is being built. Their calls are stopped and remembered, but the release reports their faults. */
  readonly staged?: readonly ViewBoundary[];
  /** The declared topics, whose `postgres.where` is remembered as a view is. */
  readonly topics?: ReadonlyMap<string, DeclaredTopic>;
  /** A hash of the files of `--views`; null if the application has registered the code, whose changes cannot be told. */
  readonly hash: string | null;
}

export interface CodeProblem {
  readonly code: 'view-mistake';
  readonly view: string;
  readonly detail: string;
}

/** Keeps a node up whatever its users' functions do by mistake, and reports those mistakes. See libs/views boundary.ts. */
export class Supervisor {
  private code: SupervisedCode = { views: [], hash: null };
  /** The boundaries of schemas, and that of errors which belong to no call. They are known only from their mistakes. */
  private readonly others = new Set<Boundary>();
  /** An error that belongs to no call may quote any source. */
  private readonly ofFiles = new Boundary({ kind: 'files', name: '', declaredAt: null }, ['*']);
  private readonly logged = new WeakSet<Mistake>();
  /** Why the file of stopped calls could not be read; null once it has been. */
  private recallProblem: string | null = null;
  private stopWatching: (() => void) | null = null;
  private cancelLog: (() => void) | null = null;

  constructor(private readonly node: SupervisedNode) {}

  /** Takes the code at the start, before any of its functions is called, and after each reload. */
  follow(code: SupervisedCode): void {
    this.code = code;
    this.others.clear();
    this.ofFiles.mistakes.clear();
    const { machine, errorClaims } = this.node;
    if (this.cancelLog === null) {
      this.log();
      errorClaims?.add(followStrays((thrown, call) => this.stray(thrown, call), this.ofFiles));
    }
    if (!machine.hasThreads) return;
    this.recall();
    this.watch();
  }

  /** Returns whether the views now know all calls of the file. */
  private recall(): boolean {
    const { memory } = this;
    try {
      // A correction of the application's own code cannot be told, so its calls are refused only until the next restart.
      if (memory !== undefined) recallStoppedCalls(memory, { once: this.code.hash === null });
      this.recallProblem = null;
    } catch (error) {
      const problem = `${STOPPED_CALLS_FILE} cannot be read: ${(error as Error).message}`;
      if (this.recallProblem === null)
        this.node.logger.warn(`${problem}. The node keeps trying, and meanwhile may repeat calls that it has stopped`);
      this.recallProblem = problem;
    }
    return this.recallProblem === null;
  }

  private watch(): void {
    const { options, logger } = this.node;
    this.stopWatching?.();
    this.stopWatching = watchCalls({
      timeMaxMs: options.viewTimeMax,
      memory: this.memory,
      stopped: (call, overrun, canBeStopped) => this.stopped(call, overrun, canBeStopped),
      warn: (message) => logger.warn(message),
    });
  }

  private get memory(): CallMemory | undefined {
    const { hash, topics } = this.code;
    const filters = Array.from(topics?.values() ?? []).flatMap((declared) => {
      const boundary = filterBoundaryOf(declared);
      return boundary === null ? [] : { id: boundary.title, boundary };
    });
    const views = [...this.code.views, ...(this.code.staged ?? []), ...filters];
    const { dataDir, viewTimeMax } = this.node.options;
    if (views.length === 0) return undefined;
    return { file: join(dataDir, STOPPED_CALLS_FILE), code: [hash, viewTimeMax, VERSION].join(), views };
  }

  private stopped({ boundary, subject }: Call, overrun: Overrun, canBeStopped: boolean): void {
    const { logger } = this.node;
    const { memory } = this;
    const failure = boundary.failureOf(overrun);
    if (boundary.owner.kind === 'topic' && canBeStopped)
      this.note(boundary, 'stopped', { key: subject.key, ...failure });
    else logger.error(`${boundary.title}: ${textOfFailure(boundary.sources, subject.key, failure)}`);
    try {
      // Saving would replace the calls that are still unread. Only a call that ends the process is worth that, or it would end every start.
      if (this.recallProblem !== null && !this.recall() && canBeStopped) throw new Error(this.recallProblem);
      if (memory !== undefined && (this.code.hash !== null || !canBeStopped)) saveStoppedCalls(memory);
    } catch (error) {
      logger.warn(`a restart will run that call again: ${(error as Error).message}`);
    }
  }

  private stray(thrown: unknown, call: Call | null): void {
    const boundary = call?.boundary ?? this.ofFiles;
    this.note(boundary, 'stray', { key: call?.subject.key ?? null, ...boundary.failureOf(thrown) });
  }

  private note(boundary: Boundary, kind: 'stray' | 'stopped', mistake: Mistake): void {
    if (boundary.owner.kind !== 'view') this.others.add(boundary);
    if (!boundary.mistakes.has(kind)) boundary.mistakes.set(kind, mistake);
  }

  private get boundaries(): Boundary[] {
    return [...this.code.views.map(({ boundary }) => boundary), ...this.others];
  }

  /** Each view and topic that has mistakes, with the gravest. */
  get problems(): CodeProblem[] {
    const found = new Map<string, CodeProblem>();
    for (const kind of MISTAKE_KINDS) {
      for (const boundary of this.boundaries.filter(({ mistakes }) => mistakes.has(kind))) {
        const view = viewNameOf(boundary.owner.name);
        if (!found.has(view)) found.set(view, { code: 'view-mistake', view, detail: textOfMistake(boundary, kind) });
      }
    }
    return [...found.values()];
  }

  private log(): void {
    this.cancelLog = this.node.machine.scheduler.after(LOG_EVERY_MS, () => this.log());
    // The watchdog has its own copy of the calls, so it must get the recalled ones too.
    if (this.recallProblem !== null && this.recall()) this.watch();
    for (const boundary of this.boundaries) {
      for (const [kind, mistake] of boundary.mistakes) {
        if (!this.logged.has(mistake)) this.node.logger.warn(textOfMistake(boundary, kind));
        this.logged.add(mistake);
      }
    }
  }

  close(): void {
    this.cancelLog?.();
    this.stopWatching?.();
  }
}
