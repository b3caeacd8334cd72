import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { keyPath, send } from '../api';
import { wordsOf } from '../collections';
import { Value } from '../parts/value';
import { useWrite } from '../parts/write';

/** Runs any command of a data type on one entry, and shows its result. */
export const CommandForm = ({
  view,
  entryKey,
  onChange,
}: {
  view: string;
  entryKey: string;
  onChange: () => void;
}): JSX.Element => {
  const [answer, setAnswer] = useState<{ readonly result: unknown } | null>(null);
  const write = useWrite();
  const run = (line: string): Promise<boolean> =>
    write.run(line, async (key) => {
      const [op = '', ...args] = wordsOf(line);
      const path = keyPath(view, entryKey, '/commands');
      setAnswer(await send('POST', path, { op: op.toLowerCase(), args }, { 'idempotency-key': key }));
      onChange();
      return null;
    });
  return (
    <form
      onSubmit={(event) => {
        event.preventDefault();
        setAnswer(null);
        void run(String(new FormData(event.currentTarget).get('line')));
      }}
    >
      <p class="bar">
        <input
          name="line"
          class="wide"
          aria-label="Command"
          placeholder={'A command without the key: hset city "New York"'}
          required
          spellcheck={false}
        />
        <button disabled={write.busy}>Run</button>
      </p>
      {answer === null ? write.outcome : <Value of={{ value: answer.result ?? 'null' }} name="Result" />}
    </form>
  );
};
