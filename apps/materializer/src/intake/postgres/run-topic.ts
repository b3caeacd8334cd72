import { TidelineError, confidential, withheld, type FollowedTopic, type Inspection } from '#kernel';
import type { RowFilter } from '#view-files';
import { lastingRefusal } from '#views';
import type { IntakeStatus } from '#wire';
import type { StreamedTopic } from './change-writer.js';
import type { CopiedKeys } from './copied-keys.js';
import type { IntakeState, TopicState } from './intake-state.js';
import { LeftOutRows } from './left-out-rows.js';
import type { LookupBudget } from './lookup-budget.js';
import type { PostgresTarget } from './postgres-target.js';
import { RowAdmission } from './row-admission.js';
import type { SealedTopic } from './seals.js';
import type { TableCopy } from './table-copy.js';

/**
 *                   ▼──────────────────────────────┐
 *     starting ──► fed ──a miss──► waiting ──► copying
 *        ├───────────────────────────▲  ▲─────────┘ a failure or a miss, with a pause
 *        └──► stopped, until the next run. A faulty filter also leads here from fed and from copying.
 */
export type TopicStage =
  | { readonly name: 'starting' | 'fed' }
  | { readonly name: 'stopped'; readonly problem: string }
  | { readonly name: 'waiting'; readonly failure: string | null; readonly failures: number; readonly dueMs: number }
  | { readonly name: 'copying'; readonly copy: TableCopy; readonly failure: string | null };

const WAITING: TopicStage = { name: 'waiting', failure: null, failures: 0, dueMs: 0 };

export const copyingText = ({ name, rowsCopied, rowsEstimate }: IntakeStatus['topics'][number]): string =>
  `topic ${name} is being copied: ${rowsCopied}${rowsEstimate ? ` of about ${Math.max(rowsCopied, rowsEstimate)}` : ''} rows`;

const RETRY_LEFT_OUT = 'the rows that it has left out may fit now';
const NO_FILTER =
  'it has postgres.where, and the node that runs the intake lacks its declaration. Give all nodes the same --views';

export interface TopicParts {
  readonly recordBytesMax: number;
  readonly say: (line: string) => void;
  /** Returns the topic's `postgres.where`, if this node has its declaration. */
  filterOf(name: string): RowFilter | null;
}

/** One followed topic in one run of an intake. */
export class RunTopic implements StreamedTopic, SealedTopic {
  stage: TopicStage = { name: 'starting' };
  inspection: Inspection = { fingerprint: null, problem: null, rowsEstimate: null };
  timeMin = 0;
  readonly filter: RowFilter | null;
  readonly leftOut: LeftOutRows;
  readonly admission: RowAdmission | null;
  private savedGap: string | null = null;

  constructor(
    private readonly run: { readonly state: IntakeState; readonly isOver: boolean; copySoon(): void },
    private readonly parts: TopicParts,
    readonly stored: TopicState,
    readonly target: PostgresTarget,
  ) {
    const { name, kind, isFiltered } = stored.follows;
    this.filter = isFiltered ? parts.filterOf(name) : null;
    this.leftOut = new LeftOutRows(stored, [parts.recordBytesMax, this.filter?.schemaId].join());
    this.admission = kind === 'table' ? new RowAdmission(this) : null;
  }

  get follows(): FollowedTopic {
    return this.stored.follows;
  }

  get from(): number {
    return this.stored.from;
  }

  /** Events arrive in spite of a problem, as far as the source gives them. */
  get isFed(): boolean {
    return this.stage.name === 'fed' || this.stored.follows.kind !== 'table' || this.copiedKeys !== null;
  }

  get copiedKeys(): CopiedKeys | null {
    return this.stage.name === 'copying' ? this.stage.copy.keys : null;
  }

  get lookupBudget(): LookupBudget | null {
    return this.stage.name === 'copying' ? this.stage.copy.lookupBudget : null;
  }

  get lacksChanges(): boolean {
    return !this.isFed || this.stage.name === 'copying' || this.admission?.isAwaiting === true;
  }

  get lacksRows(): boolean {
    return !this.leftOut.isEmpty;
  }

  get mayAwaitRows(): boolean {
    return this.admission?.looksUpRows === true || this.target.isLacking.includes(true);
  }

  get isStopped(): boolean {
    return this.stage.name === 'stopped';
  }

  /** Compares the stored state with the origin and the declaration, at the beginning of the run. */
  begin(inspection: Inspection): void {
    const { stored, filter } = this;
    const { fingerprint, change } = inspection;
    const problem = inspection.problem ?? (stored.follows.isFiltered && filter === null ? NO_FILTER : null);
    if (stored.fingerprint !== fingerprint) this.noteMiss(problem ?? change ?? 'its origin was replaced');
    if (stored.filterId !== filter?.id || problem === NO_FILTER) this.noteMiss(problem ?? 'its filter has changed');
    if (this.leftOut.needsCopy) this.noteMiss(RETRY_LEFT_OUT);
    stored.filterId = filter?.id;
    if (stored.follows.kind !== 'table') stored.fingerprint = fingerprint;
    this.inspected(inspection);
    this.timeMin = this.target.reached.time;
    this.stage =
      problem !== null ? { name: 'stopped', problem } : stored.fingerprint === null ? WAITING : { name: 'fed' };
  }

  /** Takes an inspection that has the run's fingerprint. The next save of the position also stores its baseline. */
  inspected(inspection: Inspection): void {
    this.inspection = inspection;
    if (this.stored.fingerprint !== null) this.stored.baseline = inspection.baseline;
  }

  /** The topic has the table's snapshot at this position, and the stream's changes since then. */
  copied(position: number): void {
    this.stored.from = position;
    this.stored.hasLookedUp = undefined;
    this.stored.fingerprint = this.inspection.fingerprint;
    this.inspected(this.inspection);
    this.admission!.appended();
    this.stage = { name: 'fed' };
  }

  miss(reason: string): void {
    if (!this.isFed) return;
    if (this.stage.name === 'copying') return this.stage.copy.abandon(reason);
    // The end of a run makes its last lookups fail. The next run gets that change again, since this topic appends no later one.
    if (!this.run.isOver || this.admission === null) this.noteMiss(reason);
    if (this.follows.kind !== 'table') return;
    this.stage = WAITING;
    this.run.copySoon();
  }

  stop(problem: string): void {
    this.run.state.miss(this.stored, problem);
    if (this.stage.name === 'copying') this.stage.copy.abandon(problem);
    this.stage = { name: 'stopped', problem };
  }

  async saveLosses(): Promise<void> {
    if (!this.leftOut.takeChange() && this.savedGap === this.stored.gap) return;
    this.savedGap = this.stored.gap;
    if (this.leftOut.needsCopy) this.miss(RETRY_LEFT_OUT);
    await this.run.state.save();
    await this.target.correctLackFlags(this.lacksRows);
  }

  private noteMiss(reason: string): void {
    const { follows, fingerprint } = this.stored;
    if (follows.kind === 'table' && fingerprint !== null)
      this.parts.say(withheld(`topic ${follows.name} needs a new copy: ${reason}`));
    this.run.state.miss(this.stored, reason);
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
    const states = { starting: 'waiting', fed: 'following', stopped: 'stopped' } as const;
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
