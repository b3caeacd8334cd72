import { TidelineError } from '#kernel';
import type { Beats } from './beats.js';
import type { ChannelCalls } from './channels.js';
import type { ClusterAdmin } from './cluster-admin.js';
import type { CommandLog, ProducerSessions } from './command-log.js';
import type { GroupCalls, GroupHost } from './groups.js';
import type { ScriptCalls, ScriptHost } from './scripts.js';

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
  /** Redis scripts, routed to the leader of their partition. Present if the log is a Tideline cluster. */
  readonly scripts?: ScriptCalls;
  /** The log node of this process, if any. The gateway coordinates groups and runs scripts for it. */
  readonly localNode?: GroupHost & ScriptHost;
  /** Present if the log recognises repeated batches. */
  readonly sessions?: ProducerSessions;
}

/** The sessions of a log that does not recognise repeated batches. A producer then has one batch in flight and repeats none in doubt. */
export const NO_SESSIONS: ProducerSessions = {
  openSession: () => Promise.reject(new TidelineError('method-not-allowed', 'this log has no producer sessions')),
};
