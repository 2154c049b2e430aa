// Bytes that count in a user's account for as long as an object lives. Whatever a client makes a
// node hold has one.
//
// For one thread at a time.
#pragma once

#include <cstddef>
#include <utility>

#include "raft/core/invariant.h"
#include "server/base/auto_unlink_hook.h"
#include "server/budget/account.h"

namespace cairn::server {

class Charge {
 public:
    // It needs an account before it can have bytes.
    explicit Charge(Use use, SharedAccount account = nullptr)
        : account_(std::move(account)), use_(use) {}
    Charge(Charge&& other) noexcept
        // NOLINTNEXTLINE(performance-move-constructor-init): the other one keeps its account
        : account_(other.account_), bytes_(std::exchange(other.bytes_, 0)), use_(other.use_) {}
    Charge& operator=(Charge&&) = delete;
    ~Charge() { set(0); }

    const SharedAccount& account() const { return account_; }
    std::size_t bytes() const { return bytes_; }
    Use use() const { return use_; }

    // Its bytes move along, whether or not there is room.
    void set_account(const SharedAccount& account) {
        if (account != account_) {
            const std::size_t bytes = bytes_;
            set(0);
            account_ = account;
            set(bytes);
        }
    }
    // Has this much from now on, if its account has room. Call it before allocating.
    [[nodiscard]] bool try_set(std::size_t bytes) {
        if (bytes > bytes_ && !account_->allows(use_, bytes_, bytes)) {
            // Nothing that can be cut would make room for the other uses.
            account_->pool->denials += use_ >= Use::call && use_ != Use::write ? 1 : 0;
            if (use_ == Use::watch || use_ == Use::long_poll) {
                account_->count_rejection(ClientLimit::watch_memory);
            }
            return false;
        }
        set(bytes);
        return true;
    }
    // Has this much from now on in any case: for less, or for memory that exists already.
    void set(std::size_t bytes) {
        if (bytes != bytes_) {
            account_->change(use_, std::exchange(bytes_, bytes), bytes);
        }
    }

 private:
    SharedAccount account_;
    std::size_t bytes_ = 0;
    Use use_;
};

// Memory that several users keep, such as one event for all its watchers. It counts once, for the
// oldest holder. For one thread.
class SharedBytes {
 public:
    // Both arguments outlive it.
    class Holder : public AutoUnlinkHook {
     public:
        Holder(SharedBytes& shared, Charge& charge) : shared_(shared), charge_(charge) {
            shared_.holders_.push_back(*this);
            pay(0, shared_.bytes_);
        }
        ~Holder() {
            const bool has_paid = pay(shared_.bytes_, 0);
            unlink();
            if (has_paid && !shared_.holders_.empty()) {
                shared_.holders_.front().pay(0, shared_.bytes_);
            }
        }
        Holder(const Holder&) = delete;
        Holder& operator=(const Holder&) = delete;

     private:
        friend class SharedBytes;

        bool pay(std::size_t from_bytes, std::size_t to_bytes) {
            const bool is_oldest = &shared_.holders_.front() == this;
            charge_.set(charge_.bytes() + (is_oldest ? to_bytes - from_bytes : 0));
            return is_oldest;
        }

        SharedBytes& shared_;
        Charge& charge_;
    };

    explicit SharedBytes(std::size_t bytes) : bytes_(bytes) {}

    std::size_t size() const { return bytes_; }
    // It must have a holder.
    void resize(std::size_t bytes) {
        RAFT_ASSERT(!holders_.empty());
        holders_.front().pay(std::exchange(bytes_, bytes), bytes);
    }

 private:
    AutoUnlinkList<Holder> holders_;
    std::size_t bytes_;
};

}  // namespace cairn::server
