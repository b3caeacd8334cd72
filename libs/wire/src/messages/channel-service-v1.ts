import { bool, bytes, choice, list, message, nothing, text, varint, type Decoded } from '../codec.js';
import { requestCall } from '../service-call.js';

/**
 * Redis pub/sub, version 1. The leader of group 0 serves it on the port of the log service; other nodes answer `not-leader`. A listener is
 * a gateway: it registers the subscriptions of its clients and fetches their messages. Nothing is stored on disk.
 */

/** A channel, a pattern of channels, or a sharded channel. Sharded channels have their own namespace. */
const kind = choice('channel', 'pattern', 'shard');

/** The number of a listener's clients that subscribe to a channel or a pattern. */
const interest = message({ kind, name: bytes, clients: varint });
export type ChannelInterest = Decoded<typeof interest>;

const channelMessage = message({ sharded: bool, channel: bytes, message: bytes });
export type ChannelMessage = Decoded<typeof channelMessage>;

export const channelServiceV1 = {
  /** `first` registers a new listener. Without it, an unknown listener gets `session-expired`, because its other interests are lost. */
  listen: requestCall(0x0601, message({ listener: text, first: bool, interests: list(interest) }), nothing),
  /** Long-polls for messages, in order. Rejects with `session-expired` if messages were lost. */
  receive: requestCall(0x0602, message({ listener: text }), message({ messages: list(channelMessage) })),
  /** Returns the number of clients that receive the message. */
  publish: requestCall(0x0603, channelMessage, message({ clients: varint })),
  /** Returns the number of subscribers of each channel, not counting patterns. */
  count: requestCall(0x0604, message({ sharded: bool, channels: list(bytes) }), message({ clients: list(varint) })),
  /** Returns the channels that have subscribers, and the number of patterns. */
  list: requestCall(0x0605, message({ sharded: bool }), message({ channels: list(bytes), patterns: varint })),
} as const;
