import { describe, expect, test } from '@jest/globals';
import { VirtualTime } from '../../../../libs/kernel/src/testing/index.js';
import { CommitGathering, GATHER_MS, GATHER_RECORDS_MAX, UNREAD_COMMITS_MIN } from './commit-gathering.js';

/** Returns a view that has had so many unread commits that it gathers the next ones. */
const unreadView = () => {
  const time = new VirtualTime();
  const state = { reads: 0, isAwaited: false };
  const gathering = new CommitGathering(time, () => state.isAwaited);
  const commit = (times: number, records = 1) => {
    for (let i = 0; i < times; i++) gathering.onCommit(() => state.reads++, records);
  };
  commit(UNREAD_COMMITS_MIN);
  expect(state.reads).toBe(UNREAD_COMMITS_MIN);
  state.reads = 0;
  return { time, state, gathering, commit };
};

describe('a view that nobody reads', () => {
  test('reads several commits together, for as long as it is busy', () => {
    const { time, state, commit } = unreadView();
    for (const reads of [0, 1]) {
      commit(5);
      expect(state.reads).toBe(reads);
      time.pass(GATHER_MS);
    }
    commit(1);
    time.pass(GATHER_MS);
    expect(state.reads).toBe(3);
    commit(2);
    expect(state.reads).toBe(5);
  });

  test('catches up at once for a reader, and then reads each commit', () => {
    const { time, state, gathering, commit } = unreadView();
    commit(5);
    gathering.hurry();
    expect(state.reads).toBe(1);
    commit(2);
    time.pass(GATHER_MS);
    expect(state.reads).toBe(3);
  });

  test('reads each commit again once many records wait', () => {
    const { state, commit } = unreadView();
    commit(5, GATHER_RECORDS_MAX - 1);
    expect(state.reads).toBe(0);
    commit(1, GATHER_RECORDS_MAX);
    commit(5);
    expect(state.reads).toBe(6);
  });

  test('reads each commit while a watch is open', () => {
    const { state, commit } = unreadView();
    state.isAwaited = true;
    commit(2 * UNREAD_COMMITS_MIN);
    expect(state.reads).toBe(2 * UNREAD_COMMITS_MIN);
  });

  test('reads nothing after its end', () => {
    const { time, state, gathering, commit } = unreadView();
    commit(5);
    gathering.end();
    time.pass(GATHER_MS);
    expect(state.reads).toBe(0);
  });
});
