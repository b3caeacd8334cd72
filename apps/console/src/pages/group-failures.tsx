import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { GroupProgress, HandlerFailure, PartitionProgress, Replayed } from '#api';
import { send } from '../api';
import { keyOf, keyText } from '../bytes';
import { countOf } from '../counts';
import { dateText } from '../display';
import { Confirm } from '../parts/basics';
import { Value } from '../parts/value';
import { useWrite } from '../parts/write';
import { commandOf } from '../records';
import { link } from '../route';

/** The failures that a page shows in full. A bug in a handler often stops all partitions alike. */
const FAILURES_SHOWN = 5;

const FailedRecord = ({ of: { error, record } }: { of: HandlerFailure }): JSX.Element => {
  if (error === undefined) return <p>The error and the record are only for those who may read the topic.</p>;
  if (record === undefined) return <p>The record is too large for this page, or its topic no longer has it.</p>;
  const [key, command] = [keyOf(record), commandOf(record)];
  return (
    <>
      <p>
        {key === null ? (
          'No key'
        ) : (
          <>
            Key{' '}
            <code>
              <bdi>{keyText(key)}</bdi>
            </code>
          </>
        )}
        {record.type !== undefined && (
          <>
            , type{' '}
            <code>
              <bdi>{record.type}</bdi>
            </code>
          </>
        )}
        {command !== null && (
          <>
            , command{' '}
            <code>
              <bdi>{command}</bdi>
            </code>
          </>
        )}
      </p>
      {(command === null || record.value !== null) && <Value of={record} />}
    </>
  );
};

const Failure = ({
  of: { topic, partition, stuckSince },
  failure,
}: {
  of: PartitionProgress;
  failure: HandlerFailure;
}): JSX.Element => {
  const { offset, attempts, stopped, lastAttemptAt, error, stack } = failure;
  return (
    <section
      class={`notice failure ${stuckSince ? 'bad' : 'busy'}`}
      aria-label={`Failure in ${topic}, partition ${partition}`}
    >
      <p>
        <b>{stuckSince ? 'Stuck' : 'Trying again'}</b> at <a href={link(['topics', topic])}>{topic}</a>, partition{' '}
        {partition}, offset {offset}: {countOf(attempts, 'attempt')}, the last at {dateText(Date.parse(lastAttemptAt))}.
        {stopped && ' It has stopped the consumer.'}
      </p>
      {error !== undefined && (
        <pre class="value" tabIndex={0} aria-label="Error">
          {error}
        </pre>
      )}
      {stack && (
        <details>
          <summary>Stack</summary>
          <pre class="value" tabIndex={0} aria-label="Stack">
            {stack}
          </pre>
        </details>
      )}
      <FailedRecord of={failure} />
    </section>
  );
};

/** Shows the records at which a group's handlers fail. */
export const Failures = ({ of: partitions }: { of: readonly PartitionProgress[] }): JSX.Element => {
  const failed = partitions.filter(({ failure }) => failure !== undefined);
  return (
    <>
      {failed.slice(0, FAILURES_SHOWN).map((place) => (
        <Failure key={`${place.topic}/${place.partition}`} of={place} failure={place.failure!} />
      ))}
      {failed.length > FAILURES_SHOWN && (
        <p class="notice bad">The handler fails in {countOf(failed.length - FAILURES_SHOWN, 'more partition')}.</p>
      )}
    </>
  );
};

type Source = NonNullable<GroupProgress['deadLetters']>[number];

/** Gives a group the dead letters of one of its topics again. */
export const DeadLetters = ({
  path,
  of: source,
  onDone,
}: {
  path: string;
  of: Source;
  onDone: () => void;
}): JSX.Element => {
  const { topic, deadLetterTopic, waiting } = source;
  const write = useWrite();
  const [isAsked, setAsked] = useState(false);
  const [replayed, setReplayed] = useState<number | null>(null);
  const replay = async (): Promise<null> => {
    let count = 0;
    for (let cursor: string | null = ''; cursor !== null;) {
      const query = new URLSearchParams({ topic, ...(cursor !== '' && { cursor }) });
      const page: Replayed = await send<Replayed>('POST', `${path}/dead-letters/replay?${query.toString()}`);
      count += page.replayed;
      ({ cursor } = page);
    }
    setReplayed(count);
    onDone();
    return null;
  };
  const confirmed = (): void => {
    setAsked(false);
    setReplayed(null);
    void write.run('the replay', replay);
  };
  return (
    <section aria-label={`Dead letters of ${topic}`}>
      <p class="actions">
        <span>
          Dead letters of {topic} go to <a href={link(['topics', deadLetterTopic])}>{deadLetterTopic}</a>.
          {waiting > 0 && ` Replayed and not yet handled: ${waiting}.`}
        </span>
        <button type="button" disabled={write.busy} onClick={() => setAsked(true)}>
          Replay dead letters
        </button>
      </p>
      {replayed === null ? (
        write.outcome
      ) : (
        <p class="notice good" role="status">
          {replayed === 0
            ? 'There is no new dead letter.'
            : `The group gets ${countOf(replayed, 'dead letter')} again.`}
        </p>
      )}
      {isAsked && (
        <Confirm title="Replay the dead letters?" yes="Replay" onYes={confirmed} onClose={() => setAsked(false)}>
          <p>
            Only this group gets them again, and none that was replayed before. A record that fails again becomes a new
            dead letter.
          </p>
        </Confirm>
      )}
    </section>
  );
};
