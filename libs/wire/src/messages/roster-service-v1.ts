import { bool, bytes, list, message, nothing, optional, text, u32, u64, varint, type Decoded } from '../codec.js';
import { requestCall } from '../service-call.js';

/**
 * Gateways that are processes of their own, version 1. Log nodes serve it on the port of the log service, and store none of it. The leader
 * of group 0 keeps the roster of running gateways. The leader of the groups topic, if it has no gateway itself, relays the calls of
 * group-service-v1.ts to the gateway that coordinates the groups.
 */

const gateway = message({
  /** A random name for one run of the process. */
  id: text,
  /** The id and the address by which Kafka's clients know the gateway. */
  brokerId: u32,
  kafka: text,
  region: text,
});
export type RosterEntry = Decoded<typeof gateway>;

const relayedCall = message({ id: u64, method: varint, request: bytes });
export type RelayedCall = Decoded<typeof relayedCall>;

export const rosterServiceV1 = {
  /** Returns the running gateways, the coordinator of the groups first. A new leader begins with the roster that its first caller knew. */
  announce: requestCall(0x0711, message({ gateway, known: list(gateway), isLeaving: bool }), list(gateway)),
  /** Long-polls for calls. They and their answers are encoded at `level`, the lower one of the two programs. */
  take: requestCall(0x0712, message({ level: varint }), message({ level: varint, calls: list(relayedCall) })),
  /** The error has the form of an error frame's payload. */
  answer: requestCall(0x0713, message({ id: u64, error: optional(bytes), response: bytes }), nothing),
} as const;
