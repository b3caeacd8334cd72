import { TidelineError, confidential, type FollowedTopic, type Inspection } from '#kernel';
import { lastingRefusal } from '#views';
import type { IntakeStatus } from '#wire';
import type { StreamedTopic } from './change-writer.js';
import type { IntakeState, TopicState } from './intake-state.js';
import type { PostgresTarget } from './postgres-target.js';
import type { TableCopy } from './table-copy.js';

/**
 *     starting ──► fed ──a miss──► waiting ──► copying ──► copied, until the next run feeds it
 *        ├───────────────────────────▲  ▲─────────┘ a failure, with a pause
 *        └──► stopped, until the next run
 */
export type TopicStage =
  | { readonly name: 'starting' | 'fed' | 'copied' }
  | { readonly name: 'stopped'; readonly problem: string }
  | { readonly name: 'waiting'; readonly failure: string | null; readonly failures: number; readonly dueMs: number }
  | { readonly name: 'copying'; readonly copy: TableCopy; readonly failure: string | null };

const WAITING: TopicStage = { name: 'waiting', failure: null, failures: 0, dueMs: 0 };

export const copyingText = ({ name, rowsCopied, rowsEstimate }: IntakeStatus['topics'][number]): string =>
  `topic ${name} is being copied: ${rowsCopied}${rowsEstimate ? ` of about ${Math.max(rowsCopied, rowsEstimate)}` : ''} rows`;

/** One followed topic in one run of an intake. */
export class RunTopic implements StreamedTopic {
  stage: TopicStage = { name: 'starting' };
  inspection: Inspection = { fingerprint: null, problem: null, rowsEstimate: null };
  timeMin = 0;

  constructor(
    private readonly run: { readonly state: IntakeState; copySoon(): void },
    readonly stored: TopicState,
    readonly target: PostgresTarget,
  ) {}

  get follows(): FollowedTopic {
    return this.stored.follows;
  }

  get from(): number {
    return this.stored.from;
  }

  /** Events arrive in spite of a problem, as far as the source gives them. */
  get isFed(): boolean {
    return this.stage.name === 'fed' || this.stored.follows.kind !== 'table';
  }

  /** Compares the stored fingerprint with the origin's, at the beginning of the run. */
  begin(inspection: Inspection): void {
    const { stored } = this;
    const { fingerprint, problem } = (this.inspection = inspection);
    const isTable = stored.follows.kind === 'table';
    if (stored.fingerprint !== fingerprint) this.run.state.miss(stored, problem ?? 'its origin was replaced');
    if (!isTable) stored.fingerprint = fingerprint;
    this.timeMin = this.target.reached.time;
    this.stage =
      problem !== null ? { name: 'stopped', problem } : stored.fingerprint === null ? WAITING : { name: 'fed' };
  }

  miss(reason: string): void {
    this.run.state.miss(this.stored, reason);
    if (this.follows.kind !== 'table') return;
    this.stage = WAITING;
    this.run.copySoon();
  }

  /** Why the topic does not go on until somebody acts, or null. */
  get problem(): string | null {
    return this.why === null ? null : `topic ${this.follows.name}: ${this.why}`;
  }

  private get why(): string | null {
    const { stage } = this;
    return stage.name === 'stopped' ? stage.problem : 'failure' in stage ? stage.failure : null;
  }

  /** Returns why the topic cannot have all changes now, or null if it is fed. */
  get refusal(): TidelineError | null {
    const { stage, why } = this;
    if (stage.name === 'fed') return null;
    // The reason names tables and columns, and the reader may have the right to a derived view alone.
    const problem = why === null ? null : `topic ${this.follows.name}: ${confidential([this.follows.name], why)}`;
    if (stage.name === 'stopped') return lastingRefusal(problem!);
    // The next attempt of a failed copy may come in time for the reader.
    if (problem !== null) return new TidelineError('not-ready', problem);
    const waits = `topic ${this.follows.name} waits for its ${stage.name === 'starting' ? 'source' : 'copy'}`;
    return new TidelineError('not-ready', stage.name === 'copying' ? copyingText(this.status) : waits);
  }

  get status(): IntakeStatus['topics'][number] {
    const { stage, stored, inspection } = this;
    const { name, kind, origin } = stored.follows;
    const states = { starting: 'waiting', fed: 'following', copied: 'copying', stopped: 'stopped' } as const;
    const isStopped = stage.name === 'waiting' && stage.failure !== null;
    return {
      name,
      kind,
      origin,
      state: isStopped
        ? 'stopped'
        : stage.name === 'waiting' || stage.name === 'copying'
          ? stage.name
          : states[stage.name],
      rowsCopied: stage.name === 'copying' ? stage.copy.rowsRead : 0,
      rowsEstimate: inspection.rowsEstimate,
      hasGap: stored.gap !== null,
    };
  }
}
