import { testViews } from 'tideline/views';
import { revenue } from './views.js';

test('revenue counts only paid orders', () => {
  const shop = testViews([revenue]);
  shop.put('order-states', 'o1', { customer: 'ann', lines: [], cents: 900, status: 'paid' });
  shop.put('order-states', 'o2', { customer: 'ann', lines: [], cents: 450, status: 'open' });
  expect(shop.rows(revenue)).toEqual({ ann: { customer: 'ann', orders: 1, cents: 900 } });
});
