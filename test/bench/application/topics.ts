/** The shop's topics without indexes. A node is filled with this file, and the cost of a start with it is taken off that of the build. */
import { topic } from '#views';
import { SCHEMAS } from './schemas.js';

export const customers = topic('customers', { value: SCHEMAS.customers });
export const products = topic('products', { value: SCHEMAS.products });
export const orders = topic('orders', { value: SCHEMAS.orders });
export const lines = topic('lines', { value: SCHEMAS.lines });
