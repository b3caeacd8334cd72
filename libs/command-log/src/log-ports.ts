import { TidelineError } from '#kernel';
import type { HoldCalls } from './append-holds.js';
import type { BackupLogCalls } from './backup-log.js';
import type { Beats } from './beats.js';
import type { ChannelCalls } from './channels.js';
import type { ClusterAdmin } from './cluster-admin.js';
import type { BookmarkedLog, CommandLog, ProducerSessions, TransactionLog } from './command-log.js';
import type { GroupCalls } from './groups.js';
import type { LocalNode } from './late-services.js';
import type { RosterCalls } from './roster.js';
import type { ScriptCalls } from './scripts.js';

/** A log and its optional capabilities. */
export interface LogPorts {
  readonly log: CommandLog;
  /** Present if the log is a Tideline cluster. */
  readonly cluster?: ClusterAdmin;
  /** Present if this process holds logs or views of a Tideline cluster. */
  readonly beats?: Beats;
  /** Present if the log is a Tideline cluster. */
  readonly channels?: ChannelCalls;
  /** Consumer group calls, routed to the coordinator. Present if the log is a Tideline cluster. */
  readonly groups?: GroupCalls;
  /** The roster of gateways, and the calls that log nodes relay to the coordinator. Present if the log is a Tideline cluster. */
  readonly roster?: RosterCalls;
  /** Redis scripts, routed to the leader of their partition. Present if the log is a Tideline cluster. */
  readonly scripts?: ScriptCalls;
  /** Present if the log is a Tideline cluster. */
  readonly holds?: HoldCalls;
  /** The log node of this process, if any. The gateway coordinates groups and runs scripts for it. */
  readonly localNode?: LocalNode;
  /** Present if the log recognises repeated batches. */
  readonly sessions?: ProducerSessions;
  /** Present if the log is a Tideline cluster. */
  readonly bookmarks?: BookmarkedLog;
  /** Present if the log is a Tideline cluster. */
  readonly backups?: BackupLogCalls;
  /** Present if the log is a Tideline cluster. */
  readonly transactions?: TransactionLog;
}

/** The sessions of a log that does not recognise repeated batches. A producer then has one batch in flight and repeats none in doubt. */
export const NO_SESSIONS: ProducerSessions = {
  openSession: () => Promise.reject(new TidelineError('method-not-allowed', 'this log has no producer ids')),
};
