/** Work on a real server whose slots have a limit. The server enforces the limit at each checkpoint, and counts whole files of its log. */
import type pg from 'pg';
import { untilTrue } from '../../support/until-true.js';

const FILES_MAX = 3;
export const SLOT_LIMIT = `${FILES_MAX * 16}MB`;

/** Moves the log on by this many files, and resolves with its position. */
const fillFiles = async (client: pg.Client, files: number): Promise<string> => {
  for (let left = files; left > 0; left--)
    await client.query("select pg_logical_emit_message(false, 'other', ''); select pg_switch_wal()");
  return (await client.query('select pg_current_wal_insert_lsn() lsn')).rows[0].lsn;
};

/** Writes more than half of the limit, and waits until the slot has let that go. @throws (rejects) if the slot is lost or stands still */
export const writeWithinLimit = async (client: pg.Client): Promise<void> => {
  const position = await fillFiles(client, FILES_MAX - 1);
  await untilTrue('the slot to move on', async () => {
    await client.query('checkpoint');
    const slots = 'select wal_status, restart_lsn >= $1 has_moved from pg_replication_slots where not temporary';
    const [slot] = (await client.query(slots, [position])).rows;
    if (slot.wal_status === 'lost') throw new Error('the slot of a running node is lost');
    return slot.has_moved;
  });
};

/** Writes more than the limit at once. That ends the slot if no node reads it. */
export const writeBeyondLimit = async (client: pg.Client): Promise<void> => {
  await fillFiles(client, FILES_MAX + 2);
  await client.query('checkpoint');
};
