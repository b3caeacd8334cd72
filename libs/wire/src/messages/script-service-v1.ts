import { LEVEL_OF } from '#kernel';
import {
  bool,
  bytes,
  list,
  message,
  optional,
  since,
  text,
  u64,
  varint,
  type Decoded,
  type FieldValues,
} from '../codec.js';
import { requestCall } from '../service-call.js';

const identity = message({
  /** The hidden key of the script's receipt. */
  key: bytes,
  /** Higher than that of every earlier script with this key. */
  number: u64,
  /** True if an earlier attempt may have taken effect, or still may. */
  isRepeated: bool,
  /** A log time of the partition from before the script's first attempt; 0 if it is not known. */
  sentAfter: since(LEVEL_OF.scriptTimes, u64, 0),
});
export type ScriptIdentity = Decoded<typeof identity>;

/**
 * Redis scripts, version 1. Nodes with a gateway serve it on the port of the log service. Gateways send scripts to the partition's leader,
 * which runs the scripts of all clients in sequence. Scripts that ran on several nodes would nearly always conflict.
 */
const runRequest = {
  view: text,
  partition: varint,
  /** The user that the script runs as; empty if the cluster has no users. */
  user: text,
  /** Version of Redis's protocol that the reply is written in. */
  version: varint,
  /** True if the commands take effect atomically and are answered with a list. */
  isTransaction: bool,
  /** Versions that the keys of a transaction must have, as WATCH has seen them. */
  watched: list(message({ key: bytes, version: u64 })),
  /** Each command is its name followed by its arguments. */
  commands: list(message({ words: list(bytes) })),
  /** Null while the cluster's level has no receipts. */
  identity: since(LEVEL_OF.scriptReceipts, optional(identity), null),
};
export type ScriptRunRequest = FieldValues<typeof runRequest>;

export const scriptServiceV1 = {
  /** The reply is encoded in Redis's protocol, ready for the client. An error means that the node could not run or finish the scripts. */
  run: requestCall(0x0801, message(runRequest), message({ reply: bytes })),
} as const;
