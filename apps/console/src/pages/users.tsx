import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { User, UserList } from '#api';
import { getJson, send, user as loggedIn } from '../api';
import { dateText } from '../display';
import { useLoaded } from '../loaded';
import { Command, Confirm, Copy, Dialog, ErrorNotice, Table } from '../parts/basics';
import { useWrite } from '../parts/write';
import { logIn } from './login';

const RULES = 'read,write orders*\nread *';
const RULES_HELP =
  'One rule a line: read, write, monitor or admin (which includes the others), then topics; without one it is for all of them. The rule deploy takes no topics, and lets the user run code on the nodes';

const pathOf = (name: string): string => `/v1/users/${encodeURIComponent(name)}`;

const UserForm = ({
  user,
  isFirst,
  onClose,
}: {
  user: User | null;
  isFirst: boolean;
  onClose: () => void;
}): JSX.Element => {
  const write = useWrite();
  const save = async (form: HTMLFormElement): Promise<void> => {
    const given = new FormData(form);
    const name = user?.name ?? String(given.get('name'));
    const password = String(given.get('password'));
    const allow = String(given.get('allow'))
      .split('\n')
      .map((rule) => rule.trim())
      .filter(Boolean);
    const settings = { allow, ...(password && { password }) };
    const saved = await write.run(`user ${name}`, () =>
      (user ? send('PUT', pathOf(name), settings) : send('POST', '/v1/users', { name, ...settings })).then(() => null),
    );
    if (!saved) return;
    if (isFirst) await logIn(name, password).catch(() => undefined);
    onClose();
  };
  return (
    <Dialog title={user ? `Change ${user.name}` : 'Add a user'} onClose={onClose}>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          void save(event.currentTarget);
        }}
      >
        {isFirst && (
          <p class="notice busy">
            <b>The first user</b> From now on everybody needs credentials, programs too. Let it be one that may do
            everything: only administrators can add others.
          </p>
        )}
        {!user && (
          <label>
            Name
            <input name="name" required autofocus autocomplete="off" />
          </label>
        )}
        <label>
          Password
          <input
            name="password"
            type="password"
            required={!user}
            autocomplete="new-password"
            placeholder={user ? 'as it is' : ''}
          />
        </label>
        <label>
          May
          <textarea
            name="allow"
            rows={4}
            spellcheck={false}
            defaultValue={user ? user.allow.join('\n') : isFirst ? 'admin' : RULES}
          />
          <small>{RULES_HELP}</small>
        </label>
        <p class="actions">
          <button disabled={write.busy}>{user ? 'Save' : 'Add'}</button>
        </p>
        {write.outcome}
      </form>
    </Dialog>
  );
};

const logOut = async (): Promise<void> => {
  await send('DELETE', '/v1/login').catch(() => undefined);
  // Reloading removes all of this user's data from the page.
  location.reload();
};

/** An action that the user must confirm. */
interface Confirmation {
  readonly title: string;
  readonly yes: string;
  readonly what: string;
  readonly done: string;
  send(): Promise<unknown>;
}

const revokeToken = (user: string, id: string): Confirmation => ({
  title: `Revoke a token of ${user}?`,
  yes: 'Revoke the token',
  what: `Programs that use token ${id} are refused from now on, on open connections, too.`,
  done: `token ${id} is revoked`,
  send: () => send('DELETE', `${pathOf(user)}/tokens/${id}`),
});

const removeUser = (user: string, isLast: boolean): Confirmation => ({
  title: `Remove ${user}?`,
  yes: `Remove ${user}`,
  what: isLast
    ? 'This is the last user: from then on whoever reaches this node may do everything.'
    : `Its password and tokens are refused from now on, and its connections end. What ${user} wrote stays.`,
  done: `user ${user} is removed`,
  send: () => send('DELETE', pathOf(user)),
});

export const Users = (): JSX.Element => {
  const { data, problem, reload } = useLoaded(
    'users',
    async (signal) => (await getJson<UserList>('/v1/users', signal)).data.users,
  );
  const [editing, setEditing] = useState<User | 'new' | null>(null);
  const [token, setToken] = useState<string | null>(null);
  const write = useWrite();
  const [asked, setAsked] = useState<Confirmation | null>(null);
  const act = async (what: string, work: () => Promise<unknown>): Promise<void> => {
    await write.run(what, () => work().then(() => null));
    reload();
  };
  return (
    <>
      <h1>Users</h1>
      {loggedIn.value && (
        <p>
          You are <b>{loggedIn.value}</b>.{' '}
          <button type="button" onClick={() => void logOut()}>
            Log out
          </button>
        </p>
      )}
      <ErrorNotice problem={problem}>
        {problem?.code === 'forbidden' && <p>Only administrators see who else there is.</p>}
      </ErrorNotice>
      {data && (
        <p class="actions">
          <button type="button" onClick={() => setEditing('new')}>
            Add a user
          </button>
        </p>
      )}
      {data?.length === 0 && !loggedIn.value && (
        <p class="lead">
          There are none: whoever reaches this node may do everything, as is usual on one’s own machine.
        </p>
      )}
      {write.outcome}
      {data && data.length > 0 && (
        <Table label="Users" columns={['Name', 'May', 'Tokens', { unseen: 'Actions' }]}>
          {data.map((user) => (
            <tr key={user.name}>
              <th>{user.name}</th>
              <td>{user.allow.join(' · ')}</td>
              <td>
                {user.tokens.map(({ id, since, lastUsed }) => (
                  <div key={id}>
                    <code>{id}</code> since {dateText(Date.parse(since)).slice(0, 10)},{' '}
                    {lastUsed === null ? 'never used' : `last used ${lastUsed}`}{' '}
                    <button type="button" class="quiet" onClick={() => setAsked(revokeToken(user.name, id))}>
                      Revoke
                    </button>
                  </div>
                ))}
              </td>
              <td>
                <span class="actions">
                  <button type="button" onClick={() => setEditing(user)}>
                    Change
                  </button>
                  <button
                    type="button"
                    onClick={() =>
                      void act(`a token for ${user.name}`, async () =>
                        setToken((await send<{ token: string }>('POST', `${pathOf(user.name)}/tokens`)).token),
                      )
                    }
                  >
                    New token
                  </button>
                  <button
                    type="button"
                    class="danger"
                    onClick={() => setAsked(removeUser(user.name, data.length === 1))}
                  >
                    Remove
                  </button>
                </span>
              </td>
            </tr>
          ))}
        </Table>
      )}
      {editing && (
        <UserForm
          user={editing === 'new' ? null : editing}
          isFirst={data?.length === 0}
          onClose={() => {
            setEditing(null);
            reload();
          }}
        />
      )}
      {asked && (
        <Confirm
          title={asked.title}
          yes={asked.yes}
          onYes={() => {
            setAsked(null);
            void act(asked.done, asked.send);
          }}
          onClose={() => setAsked(null)}
        >
          <p>{asked.what}</p>
        </Confirm>
      )}
      {token && (
        <Dialog title="The new token" onClose={() => setToken(null)}>
          <p>It is shown this once:</p>
          <Command text={token} name="Token" />
          <p>
            <Copy text={`curl -H 'Authorization: Bearer ${token}' ${location.origin}/v1/topics`}>
              Copy a first request
            </Copy>
          </p>
        </Dialog>
      )}
    </>
  );
};
