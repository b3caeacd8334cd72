import { readFileSync } from 'node:fs';
import { Controller, Get } from '@nestjs/common';
import { Public } from './auth/auth.guard.js';

@Controller()
export class AppController {
  private readonly html = readFileSync('public/index.html', 'utf8');

  @Public()
  @Get()
  page() {
    return this.html;
  }
}
