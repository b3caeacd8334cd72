import { NO_NODE, NO_TERM, TidelineError, asOffset, type NodeId, type Offset, type Term } from '#kernel';
import type { DurableState, PartitionLog } from '#storage';
import { batchFirstOffset, batchLastOffset, batchTerm } from '#wire';
import { stateOfSnapshot } from '../log-state/log-base.js';
import type { RepairRequest, RepairResponse, RepairSnapshot } from '../peers/raft-messages-v1.js';
import type { SessionLimits } from '../log-state/session-table.js';

export interface LogRepairOptions {
  /** The name of this copy. */
  readonly name: NodeId;
  /** The copies that are known to have had the group's log. */
  readonly peers: readonly NodeId[];
  /** Ticks after which a request that has brought no progress is sent to the next peer. */
  readonly askEveryTicks: number;
  /** Set while a Raft core runs on the log. The repair then never truncates the log, and passes a peer's snapshot to this function. */
  readonly adopt: ((snapshot: RepairSnapshot) => void) | null;
  readonly sessions: SessionLimits;
  readonly send: (request: RepairRequest) => void;
  /** Called when no damage is left. */
  readonly done: () => void;
  /** Called when the repair fails. `storage-damaged` means that the log is lost, like one whose end is damaged. */
  readonly failed: (error: Error) => void;
}

/** An error of the system says nothing about the batch that was to be read. The repair then begins again at a later tick. */
const mayPass = (error: Error | null): boolean => error !== null && !(error instanceof TidelineError);

/**
 * Replaces the damaged ranges of a log by committed batches of its peers, one range after the other, each peer asked in turn.
 *
 * Any replica's committed batches will do. They are fetched up to and including the first good batch after the range. If that batch has the
 * same term in both logs, the logs agree up to there and the range is repaired. Otherwise the batches after the damage were never
 * committed, so the damage is at the end of the valid log, and the copy is lost.
 */
export class LogRepair {
  private readonly peers: NodeId[];
  private gathered: Uint8Array[] = [];
  private next: Offset;
  private ticks = 0;
  private turn = 0;
  private writing = false;
  private ended = false;

  constructor(
    private readonly log: PartitionLog,
    private readonly options: LogRepairOptions,
  ) {
    this.peers = [...options.peers];
    this.next = log.damaged[0].fromOffset;
  }

  private get range(): { readonly fromOffset: Offset; readonly toOffset: Offset } {
    return this.log.damaged[0];
  }

  /** Makes the sender of a Raft message the next peer to ask, if it is new. All members that the log's checkpoints name may have left since. */
  heardFrom(peer: NodeId): void {
    if (!this.peers.includes(peer)) this.turn = this.peers.push(peer) - 1;
  }

  stop(): void {
    this.ended = true;
  }

  tick(): void {
    if (this.ended || this.writing) return;
    if (this.log.damaged.length === 0) {
      this.ended = true;
      this.options.done();
      return;
    }
    if (this.ticks++ % this.options.askEveryTicks !== 0) return;
    const { peers } = this;
    // Each peer is asked from the start of the range, since peers may differ in what they have.
    this.begin();
    this.ask(peers[this.turn++ % peers.length]);
  }

  private begin(): void {
    this.gathered = [];
    this.next = this.range.fromOffset;
  }

  private ask(peer: NodeId): void {
    this.options.send({
      type: 'repair-request',
      from: this.options.name,
      to: peer,
      term: this.log.state.term,
      fromOffset: this.next,
      toOffset: this.range.toOffset,
    });
  }

  receive(response: RepairResponse): void {
    if (this.ended || this.writing || response.fromOffset !== this.next || this.log.damaged.length === 0) return;
    const { snapshot } = response;
    if (snapshot !== null && stateOfSnapshot(snapshot, this.options.sessions) === null) return;
    if (snapshot !== null) this.replacePrefix(snapshot, this.range.toOffset);
    else this.gather(response, this.range.toOffset);
  }

  /**
   * Installs a peer's snapshot in place of damaged batches that the peer has trimmed. The suffix is kept if it continues the snapshot;
   * otherwise it was never committed.
   */
  private replacePrefix(snapshot: RepairSnapshot, toOffset: Offset): void {
    const { offset, term } = snapshot;
    const { adopt } = this.options;
    if (adopt !== null) {
      adopt(snapshot);
      return;
    }
    if (offset < toOffset || offset > this.log.lastOffset) {
      this.install(snapshot, offset < toOffset);
      return;
    }
    this.writing = true;
    this.log.read({ from: offset, to: this.log.lastOffset, bytesMax: 1 }, (error, ours) => {
      if (this.ended) return;
      this.writing = false;
      if (mayPass(error)) return;
      this.install(snapshot, error !== null || batchTerm(ours) === term);
    });
  }

  private install({ offset, term, state }: RepairSnapshot, keepSuffix: boolean): void {
    this.writing = true;
    const { logTime } = stateOfSnapshot({ offset, term, state }, this.options.sessions)!;
    const install = { offset, term, logTime, keepSuffix, state };
    this.log.persist({ install, state: this.stateFor(term), batches: [] }, (error) => this.written(error));
  }

  private gather({ from, batches }: RepairResponse, toOffset: Offset): void {
    for (const batch of batches) {
      if (batchFirstOffset(batch) !== this.next) return;
      if (this.next === toOffset) {
        this.compare(batch, toOffset);
        return;
      }
      this.gathered.push(batch);
      this.next = asOffset(batchLastOffset(batch) + 1);
      if (this.next > toOffset) {
        this.lose(toOffset);
        return;
      }
    }
    if (batches.length === 0) return;
    this.ticks = 1;
    this.ask(from);
  }

  /** Compares the peer's first batch after the range with this log's. */
  private compare(theirs: Uint8Array, offset: Offset): void {
    this.writing = true;
    this.log.read({ from: offset, to: this.log.lastOffset, bytesMax: 1 }, (error, ours) => {
      if (this.ended) return;
      this.writing = false;
      if (mayPass(error)) return;
      // If the next batch here is damaged too, there is nothing to compare, and the peer's batches are trusted.
      if (error !== null) this.repair();
      else if (batchFirstOffset(ours) === offset && (batchTerm(ours) as Term) === batchTerm(theirs)) this.repair();
      else this.lose(offset);
    });
  }

  /** The hard state, raised to the term of the new entries if that is later. This node took no part in such a term, so it has no vote. */
  private stateFor(installed: Term): DurableState {
    const { state } = this.log;
    const last = this.gathered[this.gathered.length - 1];
    const term = last === undefined ? installed : batchTerm(last);
    return term > state.term ? { term, vote: NO_NODE, commit: state.commit } : state;
  }

  private repair(): void {
    this.writing = true;
    const { log } = this;
    const state = this.stateFor(NO_TERM);
    const replace = (): void => log.repair(this.gathered, (error) => this.written(error));
    if (state === log.state) replace();
    else {
      log.persist({ state, batches: [] }, (error) => {
        if (error !== null) this.written(error);
        else if (!this.ended) replace();
      });
    }
  }

  private lose(offset: Offset): void {
    this.ended = true;
    const message = `the log is damaged before offset ${offset}, and what follows was never committed: the end of what counts is gone`;
    this.options.failed(new TidelineError('storage-damaged', message));
  }

  private written(error: Error | null): void {
    if (this.ended) return;
    this.writing = false;
    if (error !== null && !(error instanceof TidelineError)) {
      this.ended = true;
      this.options.failed(error);
    } else if (this.log.damaged.length === 0) {
      this.ended = true;
      this.options.done();
    } else this.begin();
  }
}
