import { systemClock, type Clock } from '#kernel';
import { sendChunks, serveCalls, servedCalls, type ConnectionHandler, type ServedCall } from '#net';
import {
  channelServiceV1,
  clusterServiceV1,
  groupServiceV1,
  logServiceV1,
  recoveryServiceV1,
  rosterServiceV1,
  scriptServiceV1,
} from '#wire';
import { AppendedPieces } from './appended-pieces.js';
import type { LogNode } from './log-node.js';

/** Chunks of one tail read ahead while its reader has no credit, bytes. */
export const TAIL_READ_AHEAD_BYTES = 256 * 1024;

/** Serves a log node to RemoteLogNodes (service `log`, methods in libs/wire log-service-v1.ts and cluster-service-v1.ts). */
export const serveLogNode = (
  node: LogNode,
  clock: Clock = systemClock,
  more: readonly ServedCall[] = [],
): ConnectionHandler => {
  const pieces = new AppendedPieces(clock);
  return serveCalls('log', [
    ...more,
    ...servedCalls(clusterServiceV1, node.controller),
    ...servedCalls(channelServiceV1, node.channels),
    ...servedCalls(groupServiceV1, node.groups),
    ...servedCalls(rosterServiceV1, node.roster),
    ...servedCalls(scriptServiceV1, node.scripts),
    ...servedCalls(recoveryServiceV1, node.recovery),
    ...servedCalls(logServiceV1, {
      describe: () => node.describe(),
      history: async () => ({ json: await node.history() }),
      append: ({ group, batch, ...options }) => node.append(group, batch, { notifyFollowers: true, ...options }),
      sendPiece: async ({ id, bytes }) => pieces.add(id, bytes),
      appendPieces: async ({ group, id, partitions }) =>
        node.append(group, pieces.take(id), { notifyFollowers: true, partitions }),
      fetch: ({ group, from, ...options }) => node.fetch(group, from, options),
      barrier: ({ group, isUntimed }) => node.barrier(group, { isUntimed, notifyFollowers: true }),
      extent: ({ group }) => node.extent(group),
      base: ({ group }) => node.base(group),
      openSession: ({ group }) => node.openSession(group),
      bookmark: ({ group, writer, fencedAt }) => node.bookmark(group, writer, fencedAt),
      offsetAtTime: ({ group, time }) => node.offsetAtTime(group, time),
      deleteBefore: ({ group, offset }) => node.deleteBefore(group, offset),
      split: ({ group, ...step }) => node.split(group, step),
      holdAppends: ({ group, key, isHeld, msMax }) => node.holdAppends(group, key, isHeld, msMax),
      producers: ({ group }) => node.producers(group),
      openTransactions: () => node.openTransactions(),
      transferLeadership: ({ group, to }) => node.transferLeadership(group, to),
      changeMembers: ({ group, ...change }) => node.changeMembers(group, change),
      tail: ({ group, from, ...options }, producer) => {
        const chunks = node.tail(group, from, { ...options, creditBytes: TAIL_READ_AHEAD_BYTES });
        sendChunks(producer, chunks, logServiceV1.tail.encodeItem);
      },
    }),
  ]);
};
