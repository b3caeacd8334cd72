import { ANNOUNCE_EVERY_MS, answerRelayed, type CommandLog, type GroupCalls, type LogPorts } from '#command-log';
import { THIS_PROGRAM } from '#kernel';
import type { TermLeadership } from '#groups';
import type { GatewayTime } from '../service/gateway-options.js';
import type { SystemServices } from '../service/system-services.js';
import { hasGateway, type GatewayPeers } from './gateway-peers.js';

export interface LeadershipParts extends Pick<LogPorts, 'cluster' | 'roster' | 'localNode'> {
  readonly system: SystemServices;
  readonly log: CommandLog;
  readonly peers: GatewayPeers;
  readonly time: GatewayTime;
}

/**
 * Decides which gateway coordinates the groups: the one in the process that leads their topic. If that process is only a log, it is the
 * first gateway on the roster, which then fetches the members' calls from the log node.
 */
export class GroupLeadership implements TermLeadership {
  private cancelCheck = (): void => undefined;
  private isClosed = false;

  constructor(private readonly parts: LeadershipParts) {}

  get isHere(): boolean {
    const { system, localNode } = this.parts;
    return system.groups.leader.node === localNode?.id || this.isRelayedHere;
  }

  get election(): number {
    return this.parts.system.groups.leader.term;
  }

  /** The id by which Kafka's clients know the coordinator, or undefined if none is known. */
  get brokerId(): number | undefined {
    return this.isLeaderWhole ? this.parts.system.groups.leader.node : this.parts.peers.all.at(0)?.brokerId;
  }

  async confirm(): Promise<boolean> {
    const { system, log, peers } = this.parts;
    if (!this.hasTopic) return false;
    await log.barrier(system.groups.target);
    if (!this.isLeaderWhole) await peers.refresh();
    return this.isHere;
  }

  /** Answers the calls that log nodes relay, whenever this gateway is their coordinator. */
  serve(coordinator: GroupCalls): void {
    const { roster, time } = this.parts;
    if (roster === undefined || this.isClosed) return;
    const fetchCalls = async (): Promise<void> => {
      while (this.isRelayedHere && !this.isClosed) {
        const { level, calls } = await roster.take({ level: THIS_PROGRAM.level });
        // A caller whose answer is lost repeats its call.
        for (const call of calls)
          answerRelayed(coordinator, call, level)
            .then((answer) => roster.answer(answer))
            .catch(() => undefined);
      }
    };
    const again = (): void => this.serve(coordinator);
    this.cancelCheck = time.scheduler.after(ANNOUNCE_EVERY_MS / 2, () => void fetchCalls().then(again, again));
  }

  close(): void {
    this.isClosed = true;
    this.cancelCheck();
  }

  private get hasTopic(): boolean {
    const { topics, groups } = this.parts.system;
    return topics.known(groups.target.topic) !== null;
  }

  private get isRelayedHere(): boolean {
    return this.parts.peers.isFirst && this.hasTopic && !this.isLeaderWhole;
  }

  /** Whether the process that leads the groups topic has a gateway. */
  private get isLeaderWhole(): boolean {
    const { system, cluster, localNode } = this.parts;
    const { node } = system.groups.leader;
    return (
      node === localNode?.id ||
      (cluster?.describe().nodes.some((each) => each.id === node && hasGateway(each)) ?? false)
    );
  }
}
