import type { JSX } from 'preact';
import type { GroupProgress, LogRecord, PartitionProgress } from '#api';
import { getJson, send } from '../api';
import { keyOf, keyText } from '../bytes';
import { dateText, typedTime } from '../display';
import { InputError } from '../input-error';
import { useLoaded } from '../loaded';
import { Dialog, ErrorNotice, Facts } from '../parts/basics';
import { Value } from '../parts/value';
import { useWrite } from '../parts/write';

/** Returns the record that the group gets next, or null. The group is read again, since the page's offsets may be seconds old. */
const firstRecord = async (
  groupPath: string,
  { topic, partition }: PartitionProgress,
  signal: AbortSignal,
): Promise<LogRecord | null> => {
  const { partitions } = (await getJson<GroupProgress>(groupPath, signal)).data;
  const place = partitions.find((each) => each.topic === topic && each.partition === partition);
  // A page may hold nothing but rejected writes.
  for (let from = place?.committedOffset ?? 0; ;) {
    const { data } = await getJson<{ records: LogRecord[]; nextOffset: number; commitOffset: number }>(
      `/v1/topics/${encodeURIComponent(topic)}/records?partition=${partition}&from=${from}&limit=1`,
      signal,
    );
    if (data.records.length > 0) return data.records[0];
    if (data.nextOffset > data.commitOffset || data.nextOffset <= from) return null;
    from = data.nextOffset;
  }
};

/** Shows the record that a group gets next in one partition, and sets the group's offset past it or to any other place. */
export const OffsetDialog = ({
  groupPath,
  of: place,
  onDone,
  onClose,
}: {
  groupPath: string;
  of: PartitionProgress;
  onDone: () => void;
  onClose: () => void;
}): JSX.Element => {
  const { topic, partition, endOffset } = place;
  const { data, problem } = useLoaded(`${topic} ${partition}`, async (signal) => ({
    record: await firstRecord(groupPath, place, signal),
  }));
  const write = useWrite();
  const set = (text: string): Promise<boolean> =>
    write.run('the offset', async () => {
      const isOffset = /^\d[\d,]*$/.test(text);
      const to = isOffset ? text.replaceAll(',', '') : typedTime(text);
      if (isOffset && endOffset !== null && Number(to) > endOffset)
        throw new InputError(`The partition ends at offset ${endOffset}.`);
      await send('PUT', `${groupPath}/offsets`, { topic, partition, to });
      onDone();
      return null;
    });
  const record = data?.record;
  const key = record ? keyOf(record) : null;
  return (
    <Dialog title={`Offset in ${topic}, partition ${partition}`} onClose={onClose}>
      <ErrorNotice problem={problem} />
      {record === null && <p>The group has read all records.</p>}
      {record && (
        <>
          <h3>The next record</h3>
          <Facts
            of={[
              ['Offset', record.offset],
              ['Key', key === null ? 'none' : <code>{keyText(key)}</code>],
              ['Appended', dateText(record.logTime)],
            ]}
          />
          <Value of={record} />
          <p class="actions">
            <button type="button" class="danger" disabled={write.busy} onClick={() => void set(`${record.offset + 1}`)}>
              Skip this record
            </button>
          </p>
        </>
      )}
      <form
        onSubmit={(event) => {
          event.preventDefault();
          void set(String(new FormData(event.currentTarget).get('to')).trim());
        }}
      >
        <label>
          Go on from an offset or a time
          <input name="to" required autofocus placeholder="1200, or 2026-03-01 09:30" />
        </label>
        <p class="actions">
          <button disabled={write.busy}>Set offset</button>
        </p>
      </form>
      {write.outcome}
    </Dialog>
  );
};
