import { asNodeId, asOffset, asTerm } from '#kernel';
import type { Configuration, Message } from '../types.js';
import type { ClusterNode } from './cluster-node.js';

export const ids = (...numbers: number[]): Configuration['voters'] => numbers.map(asNodeId);

export const isType =
  (...types: Message['type'][]) =>
  (message: Message): boolean =>
    types.includes(message.type);

export const voteRequest = (
  from: number,
  to: number,
  term: number,
  options: { preVote?: boolean; transfer?: boolean } = {},
): Message => ({
  type: 'vote-request',
  from: asNodeId(from),
  to: asNodeId(to),
  term: asTerm(term),
  preVote: options.preVote ?? false,
  transfer: options.transfer ?? false,
  lastOffset: asOffset(1000),
  lastTerm: asTerm(term - 1),
});

export const receive = (node: ClusterNode, message: Message): void => node.step({ type: 'message', message });
