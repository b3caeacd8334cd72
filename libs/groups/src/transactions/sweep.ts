import type { OpenTransaction } from '#kernel';
import type { CoordinatorTerm } from './coordinator-term.js';
import { placeName, type TransactionPartitions, type TransactionPlace } from './transaction-ports.js';

/** A part of the coordinator that runs transactions. */
export interface TermParticipant {
  /** Loads the stored state before the term is handed out. It repeats markers in the background, since a partition may have no leader. */
  resume(term: CoordinatorTerm): Promise<void>;
  /** Whether the participant is going to end this transaction, by the state of the term in which it has last resumed. */
  knows(open: TransactionPlace & OpenTransaction): boolean;
}

export const SWEEP_EVERY_MS = 1_000;

/** Aborts the open transactions that nobody is going to end: those of a lost round, of a very late marker, or of a restored log. */
export class Sweep {
  /** The unknown transactions of the last listing. */
  private suspects: ReadonlySet<string> = new Set();
  private readonly aborting = new Set<string>();

  constructor(
    private readonly term: CoordinatorTerm,
    private readonly partitions: TransactionPartitions,
    private readonly participants: readonly TermParticipant[],
  ) {}

  async run(): Promise<void> {
    const listed = await this.partitions.open();
    const unknown = listed.filter((open) => !this.participants.some((participant) => participant.knows(open)));
    // If the term lasts after the listing, no successor has begun any of these, so the participants know each one that may commit.
    if (unknown.length > 0) await this.term.confirm();
    // Reads wait behind a round, so it gets no second listing.
    for (const open of unknown) if (open.isRound || this.suspects.has(nameOf(open))) this.abort(open);
    this.suspects = new Set(unknown.map(nameOf));
  }

  /** The marker is not awaited, so that a partition without a leader holds up no other. */
  private abort(open: TransactionPlace & OpenTransaction): void {
    const name = nameOf(open);
    if (this.aborting.has(name)) return;
    this.aborting.add(name);
    const { producerId, epoch, number } = open;
    const forget = (): boolean => this.aborting.delete(name);
    this.term
      .mark([open], { step: 'abort', producerId, epoch, number, decision: 0, transactionalId: '' })
      .then(forget, forget);
  }
}

const nameOf = (open: TransactionPlace & OpenTransaction): string =>
  `${placeName(open)}/${open.producerId}/${open.number}`;
