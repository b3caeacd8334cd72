import { Module } from '@nestjs/common';
import { APP_GUARD } from '@nestjs/core';
import { AuthGuard } from './auth.guard.js';
import { Tokens } from './tokens.js';

@Module({
  providers: [
    { provide: Tokens, useFactory: () => new Tokens(process.env.JWT_SECRET) },
    { provide: APP_GUARD, useClass: AuthGuard },
  ],
  exports: [Tokens],
})
export class AuthModule {}
