import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { Problem, loginNeeded, logins, send, user } from '../api';
import { refresh } from '../cluster-state';
import { Dialog, ErrorNotice } from '../parts/basics';

/** Logs in. A cookie authenticates all later requests. @throws (rejects) Problem */
export const logIn = async (name: string, password: string): Promise<void> => {
  const account = await send<{ user: string }>('POST', '/v1/login', { ...(name && { user: name }), password });
  user.value = account.user;
  loginNeeded.value = false;
  logins.value++;
  await refresh();
};

/** Shows the login form in a dialog, so that the page keeps its state. */
export const Login = (): JSX.Element => {
  const [problem, setProblem] = useState<Problem | null>(null);
  const submit = async (form: HTMLFormElement): Promise<void> => {
    const given = new FormData(form);
    try {
      await logIn(String(given.get('name')), String(given.get('password')));
    } catch (error) {
      if (error instanceof Problem) setProblem(error);
    }
  };
  return (
    <Dialog title="Log in" onClose={() => (loginNeeded.value = false)}>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          void submit(event.currentTarget);
        }}
      >
        <p>This cluster has users, and you are not logged in, or not any more.</p>
        <label>
          Name
          <input name="name" autocomplete="username" autofocus />
        </label>
        <label>
          Password or token
          <input name="password" type="password" required autocomplete="current-password" />
        </label>
        <p class="actions">
          <button>Log in</button>
        </p>
        <ErrorNotice problem={problem} />
      </form>
    </Dialog>
  );
};
