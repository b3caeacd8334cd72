import { NO_OFFSET, TidelineError, isTidelineError } from '#kernel';
import type { Leadership } from '../group-coordinator.js';
import { CoordinatorTerm, TERM_KEY, notCoordinator } from './coordinator-term.js';
import { SWEEP_EVERY_MS, Sweep, type TermParticipant } from './sweep.js';
import type { TransactionPorts } from './transaction-ports.js';

export interface TermLeadership extends Leadership {
  /** A number that changes with each election in the groups topic. */
  readonly election: number;
}

/** The interval at which a gateway looks whether it has become the coordinator. The look takes no I/O. */
const WATCH_EVERY_MS = 100;

/**
 * Begins a term on the gateway that coordinates the groups: on first use, or on taking over from an earlier term. So a cluster that has
 * never had a transaction stores nothing, and reads `c` once after each election.
 */
export class CoordinatorTerms {
  private readonly participants: TermParticipant[] = [];
  /** The latest term that has been handed out. */
  private term: CoordinatorTerm | null = null;
  /** Settles when the participants have resumed in the latest term. Null if the attempt has failed. */
  private beginning: Promise<CoordinatorTerm> | null = null;
  /** The election after which this coordinator has found no entry `c`, or null. */
  private unusedAfter: number | null = null;
  private cancelWatch = (): void => undefined;
  private isClosed = false;

  constructor(private readonly parts: TransactionPorts & { readonly leadership: TermLeadership }) {}

  /** Participants register before `start`. */
  register(participant: TermParticipant): void {
    this.participants.push(participant);
  }

  /** Begins to watch the leadership. */
  start(): void {
    if (this.isClosed) return;
    const again = (): void => this.start();
    this.cancelWatch = this.parts.time.scheduler.after(WATCH_EVERY_MS, () => void this.watch().then(again, again));
  }

  /** Returns the term, in which all participants have resumed. @throws (rejects) `not-leader` · `unsupported-version` · errors of the log */
  async current(): Promise<CoordinatorTerm> {
    if (this.isClosed) throw new TidelineError('shutting-down', 'the node is stopping');
    if (this.term?.isOver) this.term = this.beginning = null;
    return (this.beginning ??= this.begin());
  }

  /** Like `current`, but returns null if the cluster has never had a transaction. */
  async ifUsed(): Promise<CoordinatorTerm | null> {
    if (this.beginning === null && (await this.parts.store.read([TERM_KEY]))[0] === null) return null;
    return this.current();
  }

  close(): void {
    this.isClosed = true;
    this.cancelWatch();
    this.term?.resign();
  }

  private async watch(): Promise<void> {
    const { isHere, election } = this.parts.leadership;
    if (!isHere) {
      this.term?.resign();
      this.unusedAfter = null;
    } else if (this.beginning !== null || this.unusedAfter !== election)
      this.unusedAfter = (await this.ifUsed()) === null ? election : null;
  }

  private async begin(): Promise<CoordinatorTerm> {
    let term: CoordinatorTerm | null = null;
    try {
      term = await this.fencePredecessor();
      // A successor that has found no `c` looks no more, so this gateway must still lead now that there is one.
      if (!(await this.parts.leadership.confirm()) || this.isClosed) throw notCoordinator();
      for (const participant of this.participants) await participant.resume(term);
    } catch (error) {
      term?.resign();
      this.beginning = null;
      throw isTidelineError(error, 'condition-failed') ? notCoordinator() : error;
    }
    this.term = term;
    if (this.isClosed) term.resign();
    const sweep = new Sweep(term, this.parts.partitions, this.participants);
    term.repeat(SWEEP_EVERY_MS, () => sweep.run());
    return term;
  }

  /** The write is conditional, so that a delayed one cannot end a later term. */
  private async fencePredecessor(): Promise<CoordinatorTerm> {
    const { store, leadership } = this.parts;
    await store.open();
    if (!(await leadership.confirm())) throw notCoordinator();
    this.unusedAfter = null;
    const [entry] = await store.read([TERM_KEY]);
    const conditions = [{ key: TERM_KEY, version: entry?.version ?? NO_OFFSET }];
    const version = await store.write({
      conditions,
      puts: [{ key: TERM_KEY, value: Buffer.from('{}') }],
      isUrgent: true,
    });
    return new CoordinatorTerm(this.parts, version, entry !== null);
  }
}
