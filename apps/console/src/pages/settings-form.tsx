import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { Topic } from '#api';
import { send } from '../api';
import { diskText, refresh } from '../cluster-state';
import { countText, sizeText, spanText } from '../display';
import { Confirm, Dialog, Facts } from '../parts/basics';
import { useWrite } from '../parts/write';
import { go, link, route } from '../route';
import { TOPIC_SETTINGS } from '../topic-settings';

const DeleteTopic = ({ topic, onClose }: { topic: string; onClose: () => void }): JSX.Element => {
  const [typed, setTyped] = useState('');
  const write = useWrite();
  return (
    <Dialog title={`Delete ${topic}`} onClose={onClose}>
      <form
        onSubmit={async (event) => {
          event.preventDefault();
          const path = `/v1/topics/${encodeURIComponent(topic)}`;
          if (!(await write.run(`topic ${topic} is deleted`, () => send('DELETE', path).then(() => null)))) return;
          await refresh();
          if (route.value.path[1] === topic) go(link(['topics']));
        }}
      >
        <p>Its records, its view and its archive go with it. There is no way back.</p>
        <label>
          Type its name to go on
          <input value={typed} onInput={({ currentTarget }) => setTyped(currentTarget.value)} autofocus />
        </label>
        <p class="actions">
          <button class="danger" disabled={typed !== topic || write.busy}>
            Delete
          </button>
        </p>
        {write.outcome}
      </form>
    </Dialog>
  );
};

const limitText = (limit: number | null, text: (limit: number) => string): string =>
  limit === null ? 'no limit' : text(limit);

/** Shows the settings of a topic's view, which stay as they were created. */
const ViewFacts = ({ view }: Pick<Topic, 'view'>): JSX.Element =>
  view.kind === 'none' ? (
    <p>This topic has no view.</p>
  ) : (
    <Facts
      of={[
        ['Archive', view.archive ? 'yes' : 'no'],
        ['Default TTL', limitText(view.defaultTtlMs, spanText)],
        ['Idle time', limitText(view.maxIdleMs, spanText)],
        ['Entries at most', limitText(view.maxEntries, countText)],
        ['Size at most', limitText(view.maxBytes, sizeText)],
      ]}
    />
  );

/** Shows a topic's settings. Only those that the user has changed are sent, so that another user's changes to the others stay. */
export const SettingsForm = ({ topic }: { topic: Topic }): JSX.Element => {
  const [typed, setTyped] = useState<Readonly<Record<string, string>>>({});
  const [dialog, setDialog] = useState<'changes' | 'delete' | null>(null);
  const write = useWrite();
  const changes = TOPIC_SETTINGS.flatMap((setting) => {
    const [before, after] = [setting.text(topic), typed[setting.member]?.trim()];
    return after === undefined || after === before ? [] : [{ setting, before, after }];
  });
  const save = (): Promise<boolean> =>
    write.run('the settings', async () => {
      const members = changes.map(({ setting, after }) => [setting.member, setting.value(after)]);
      await send('PATCH', `/v1/topics/${encodeURIComponent(topic.name)}`, Object.fromEntries(members));
      await refresh();
      setTyped({});
      return null;
    });
  return (
    <>
      <Facts
        of={[
          ['On disk', diskText(topic.name)],
          topic.nextPartitions === undefined
            ? null
            : ['Growing', `from ${topic.partitions.length} to ${topic.nextPartitions} partitions`],
        ]}
      />
      <form
        class="inset"
        onSubmit={(event) => {
          event.preventDefault();
          setDialog('changes');
        }}
      >
        {TOPIC_SETTINGS.map(({ member, label, hint, choices, text }) => {
          const field = {
            name: member,
            value: typed[member] ?? text(topic),
            onInput: ({ currentTarget }: { currentTarget: HTMLInputElement | HTMLSelectElement }) =>
              setTyped({ ...typed, [member]: currentTarget.value }),
          };
          return (
            <label key={member}>
              {label}
              {choices === undefined ? (
                <input {...field} spellcheck={false} />
              ) : (
                <select {...field}>
                  {choices.map((choice) => (
                    <option key={choice}>{choice}</option>
                  ))}
                </select>
              )}
              <small>{hint}</small>
            </label>
          );
        })}
        <p class="actions">
          <button disabled={write.busy || changes.length === 0}>See changes</button>
        </p>
        {write.outcome}
      </form>
      <h2>Its view</h2>
      <ViewFacts view={topic.view} />
      <p class="actions">
        <button type="button" class="danger" onClick={() => setDialog('delete')}>
          Delete topic
        </button>
      </p>
      {dialog === 'changes' && (
        <Confirm
          title={`Change ${topic.name}?`}
          yes="Save"
          onYes={() => {
            setDialog(null);
            void save();
          }}
          onClose={() => setDialog(null)}
        >
          {changes.map(({ setting: { label, warning }, before, after }) => (
            <p key={label}>
              <b>{label}</b>: {before || 'none'} → {after || 'none'}. {before !== '' && warning}
            </p>
          ))}
        </Confirm>
      )}
      {dialog === 'delete' && <DeleteTopic topic={topic.name} onClose={() => setDialog(null)} />}
    </>
  );
};
