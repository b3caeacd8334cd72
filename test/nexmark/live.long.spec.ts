import { test } from '@jest/globals';
import { inTestViews, live } from '../support/timed-writes.js';
import { expectRowsOfSqlite, story } from './trading-day.js';

test.each([
  ['live on four partitions', live],
  ['in testViews', inTestViews],
])('each query has the rows that SQLite finds, %s', async (_, run) => expectRowsOfSqlite(await run(story)));
