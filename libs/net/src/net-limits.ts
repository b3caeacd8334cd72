import type { NetLimits } from './connection.js';

/** The defaults, which a transport's `listen` and `connect` may override. */
export const NET_LIMITS: NetLimits = {
  /** The largest batch (16 MiB and its framing) with room for what a message puts before it. */
  frameBytesMax: 20 * 1024 * 1024,
  inflightRequestsMax: 65_536,
  streamsMax: 4096,
  bufferedBytesMax: 64 * 1024 * 1024,
  connectionsMax: 4096,
  helloTimeoutMs: 5000,
  idlePingMs: 5000,
};

/**
 * The streams of a client's connection. The gateway limits tails and watches separately, and this is above the highest sum of those limits,
 * so that one kind cannot fill the connection.
 */
export const GATEWAY_STREAMS_MAX = 2 ** 18;

export const withDefaults = (limits: Partial<NetLimits> | undefined): NetLimits => ({ ...NET_LIMITS, ...limits });

/** Default time limit of the TCP connect and the hello together. */
export const CONNECT_TIMEOUT_MS = 5000;
/** Time that a closing side gives the other side to read the reason. */
export const CLOSE_GRACE_MS = 1000;
/**
 * Stream items are held back while this much waits for the kernel: enough to keep a socket busy, little enough for a slow reader to
 * cost nothing. Half of `bufferedBytesMax` if that is less.
 */
export const STREAM_BUFFERED_BYTES_MAX = 4 * 1024 * 1024;
/** Above this an answer counts as large: it is replaced by an `overloaded` error when the send buffer is full. */
export const SMALL_ANSWER_BYTES_MAX = 4096;
