import { asOffset } from '#kernel';
import { forEachBatch } from '#wire';
import type { Group } from './group.js';
import { LogRepair } from './log-repair.js';
import type { RepairRequest, RepairResponse } from '../peers/raft-messages-v1.js';

const NO_BYTES = Buffer.alloc(0);

/** `found`: a log's damage is being repaired from the peers. `repaired`: that repair is done. */
export type DamageState = 'found' | 'repaired';

/** Both sides of repair in a running group: it serves peers whose logs are damaged, and repairs its own log. */
export class PeerRepair {
  private own: LogRepair | null = null;
  private serving = false;

  constructor(private readonly group: Group) {}

  tick(): void {
    this.own?.tick();
  }

  stop(): void {
    this.own?.stop();
  }

  receive(message: RepairRequest | RepairResponse): void {
    if (message.type === 'repair-request') this.serve(message);
    else this.own?.receive(message);
  }

  /** Sends committed batches to a peer whose log is damaged. A request that arrives during another is dropped; its sender retries. */
  private serve(request: RepairRequest): void {
    const { group } = this;
    const { fromOffset, toOffset } = request;
    if (this.serving) return;
    const commit = group.readableOffset;
    if (fromOffset <= group.log.baseOffset || fromOffset > commit) {
      this.answer(request, NO_BYTES);
      return;
    }
    this.serving = true;
    const to = asOffset(Math.min(toOffset, commit));
    group.log.read({ from: fromOffset, to, bytesMax: group.host.limits.messageBytesMax }, (error, batches) => {
      this.serving = false;
      this.answer(request, error === null ? batches : NO_BYTES);
    });
  }

  private answer({ from, fromOffset }: RepairRequest, run: Buffer): void {
    const { group } = this;
    if (group.failure !== null) return;
    const batches: Buffer[] = [];
    forEachBatch(run, (at, length) => batches.push(run.subarray(at, at + length)));
    group.host.send(group.id, {
      type: 'repair-response',
      from: group.name,
      to: from,
      term: group.log.state.term,
      fromOffset,
      batches,
      snapshot: fromOffset <= group.log.baseOffset ? group.checkpoints.snapshot() : null,
    });
  }

  /** Starts to repair damage that a read has found below the commit offset. The group keeps running meanwhile. */
  repairDamage(): void {
    const { group } = this;
    const [range] = group.log.damaged;
    if (this.own !== null || range === undefined) return;
    if (range.toOffset > group.readableOffset) return;
    const peers = [...group.configuration.voters, ...group.configuration.learners].filter((id) => id !== group.name);
    if (peers.length === 0) return;
    group.host.options.onDamage?.(group.id, 'found');
    this.own = new LogRepair(group.log, {
      name: group.name,
      peers,
      askEveryTicks: group.host.heartbeatTicks,
      adopt: (snapshot) => group.checkpoints.adopt(snapshot),
      sessions: group.host.limits.sessions,
      send: (request) => group.host.send(group.id, request),
      done: () => {
        this.own = null;
        group.host.options.onDamage?.(group.id, 'repaired');
      },
      failed: (error) => group.fail(error),
    });
  }
}
