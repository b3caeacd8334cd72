import { expect, test } from '@jest/globals';
import { isCollected } from './is-collected.js';
import { runWithIntrinsics } from './v8-intrinsics.js';

const heldByTheCompiler = () => {
  const items = [1];
  runWithIntrinsics(
    `%PrepareFunctionForOptimization(count); count();
    %DisableOptimizationFinalization(); %OptimizeFunctionOnNextCall(count, 'concurrent'); count();`,
    { count: () => items.length },
  );
  return new WeakRef(items);
};

test('an object is collected although V8 is just optimizing a closure over it', async () => {
  expect(await isCollected(heldByTheCompiler())).toBe(true);
});

test('an object that is in use is not collected', async () => {
  const items = [1];
  const reference = new WeakRef(items);
  expect(await isCollected(reference)).toBe(false);
  expect(reference.deref()).toBe(items);
});
