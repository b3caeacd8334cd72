import { expect, test } from '@jest/globals';
import { asGroupId, asNodeId, asOffset } from '#kernel';
import type { Beat } from '#wire';
import { VirtualTime } from '../../kernel/src/testing/index.js';
import type { ClusterMetadata } from './metadata.js';
import { SETTLED_MS_MAX, SettledState } from './settled-state.js';
import { beatOf } from './testing/index.js';

const members = {
  nodes: new Map([1, 2].map((id) => [id, { id, state: 'up' }])),
} as unknown as ClusterMetadata['members'];
const metadata = { offset: asOffset(7), members };
const beatsOf = (...beats: Beat[]) => new Map(beats.map((beat) => [beat.node, beat]));
const idle = beatsOf(beatOf(1), beatOf(2));

const settled = () => {
  const time = new VirtualTime();
  const state = new SettledState(time);
  expect(state.holds(metadata, idle)).toBe(false);
  state.settle();
  return { time, state };
};

test('passes are skipped while nothing changes, but not for longer than the limit', () => {
  const { time, state } = settled();
  time.pass(SETTLED_MS_MAX - 1);
  expect(state.holds(metadata, idle)).toBe(true);
  time.pass(1);
  expect([state.holds(metadata, idle), state.holds(metadata, idle)]).toEqual([false, false]);
});

test('new metadata and a changed copy each cause a pass', () => {
  expect(settled().state.holds({ ...metadata, offset: asOffset(8) }, idle)).toBe(false);
  const logs = [{ group: asGroupId(1), name: asNodeId(2), state: 'lost' }] as unknown as Beat['logs'];
  expect(settled().state.holds(metadata, beatsOf(beatOf(1), beatOf(2, { logs })))).toBe(false);
});

test('no pass is skipped while a node is silent', () => {
  const { state } = settled();
  expect(state.holds(metadata, beatsOf(beatOf(1)))).toBe(false);
  state.settle();
  expect(state.holds(metadata, beatsOf(beatOf(1)))).toBe(false);
});
