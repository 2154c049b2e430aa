// Runs bcrypt for one gateway thread, on two threads that start when they are first needed. One is
// for administrators and signed-in clients, so that they never wait behind guesses.
#pragma once

#include <atomic>
#include <cstddef>
#include <memory>
#include <string>
#include <utility>

#include "server/base/coroutine.h"
#include "server/base/worker.h"
#include "server/service/passwords/password_guard.h"
#include "server/service/problem.h"

namespace cairn::server {

class PasswordHasher {
 public:
    PasswordHasher(const Executor& executor, std::shared_ptr<PasswordGuard> guard)
        : guard_(std::move(guard)), trusted_(executor), untrusted_(executor) {}

    Awaitable<PasswordVerdict> check(PasswordAttempt attempt);
    // Returns the hash to store for a new password. That is `old_hash`, which may be empty, if the
    // password is the same.
    Awaitable<Result<std::string>> hash(std::string password, std::string old_hash);
    // Waits for the hashes that have begun, and refuses all others.
    void stop();

 private:
    const std::shared_ptr<PasswordGuard> guard_;
    std::atomic<bool> is_stopped_ = false;
    std::size_t waiting_hashes_ = 0;
    Worker trusted_;
    Worker untrusted_;
};

// The problem for PasswordVerdict::Kind::busy or no_bcrypt.
Problem hashing_problem(PasswordVerdict::Kind kind);

}  // namespace cairn::server
