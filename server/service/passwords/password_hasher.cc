#include "server/service/passwords/password_hasher.h"

#include <optional>

#include "server/service/passwords/bcrypt.h"

namespace cairn::server {

Awaitable<PasswordVerdict> PasswordHasher::check(PasswordAttempt attempt) {
    PasswordGuard::Pending pending{std::move(attempt)};
    if (std::optional<PasswordVerdict> verdict = guard_->admit(pending)) {
        co_return std::move(*verdict);
    }
    Worker& worker = pending.attempt.is_signed_in ? trusted_ : untrusted_;
    const auto verify = [&] { return guard_->verify(pending, is_stopped_); };
    co_return co_await worker.run(true, verify);
}

Awaitable<Result<std::string>> PasswordHasher::hash(std::string password, std::string old_hash) {
    constexpr std::size_t waiting_hashes_max = 256;
    if (waiting_hashes_ == waiting_hashes_max) {
        co_return hashing_problem(PasswordVerdict::Kind::busy);
    }
    const auto run = [&]() -> Result<std::string> {
        if (is_stopped_) {
            return hashing_problem(PasswordVerdict::Kind::busy);
        }
        if (!old_hash.empty() && bcrypt(password, old_hash) == old_hash) {
            return old_hash;
        }
        const std::optional<std::string> salt = bcrypt_salt(bcrypt_default_cost);
        std::optional<std::string> hash = salt ? bcrypt(password, *salt) : std::nullopt;
        return hash ? Result<std::string>(std::move(*hash))
                    : hashing_problem(PasswordVerdict::Kind::no_bcrypt);
    };
    ++waiting_hashes_;
    Result<std::string> hash = co_await trusted_.run(true, run);
    --waiting_hashes_;
    co_return hash;
}

void PasswordHasher::stop() {
    is_stopped_ = true;
    trusted_.stop();
    untrusted_.stop();
}

Problem hashing_problem(PasswordVerdict::Kind kind) {
    return passing(Cause::unavailable,
                   kind == PasswordVerdict::Kind::busy
                       ? "This node is busy with other passwords; retry, or use another node."
                       : "This node can't check passwords, because it lacks bcrypt; install "
                         "libxcrypt (libcrypt1 on Debian), and restart the node.");
}

}  // namespace cairn::server
