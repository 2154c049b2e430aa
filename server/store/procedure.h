// Coroutines for the Raft thread: whatever has steps and waits between them.
//
// They use no Asio and no clock. Their owner resumes them in its turn, in the order in which they
// began to wait, so the simulation stays deterministic.
#pragma once

#include <coroutine>
#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <type_traits>
#include <utility>

#include "server/store/next_turn.h"

namespace cairn::server {

// A coroutine that begins when it is awaited or spawned, and is destroyed with this object.
// Arguments by reference must outlive it.
template <class Result = void>
class [[nodiscard]] Procedure {
    struct ReturnsNothing {
        void return_void() {}
        void take() {}
    };
    struct ReturnsValue {
        template <class Value = Result>
        void return_value(Value&& value) {
            result.emplace(std::forward<Value>(value));
        }
        Result take() { return std::move(*result); }

        std::optional<Result> result;
    };
    struct ResumeCaller : std::suspend_always {
        std::coroutine_handle<> await_suspend(std::coroutine_handle<> /*ended*/) const noexcept {
            return caller;
        }

        std::coroutine_handle<> caller;
    };

 public:
    struct promise_type : std::conditional_t<std::is_void_v<Result>, ReturnsNothing, ReturnsValue> {
        Procedure get_return_object() { return Procedure(*this); }
        std::suspend_always initial_suspend() { return {}; }
        ResumeCaller final_suspend() noexcept { return {{}, caller}; }
        void unhandled_exception() { throw; }

        std::coroutine_handle<> caller = std::noop_coroutine();
    };

    Procedure(Procedure&& other) noexcept : handle_(std::exchange(other.handle_, nullptr)) {}
    ~Procedure() {
        if (handle_) {
            handle_.destroy();
        }
    }

    bool await_ready() const { return false; }
    std::coroutine_handle<> await_suspend(std::coroutine_handle<> caller) {
        handle_.promise().caller = caller;
        return handle_;
    }
    Result await_resume() { return handle_.promise().take(); }

 private:
    friend class Procedures;

    explicit Procedure(promise_type& promise)
        : handle_(std::coroutine_handle<promise_type>::from_promise(promise)) {}

    std::coroutine_handle<promise_type> handle_;
};

// Owns procedures, which end with it, and gives them their ways to wait. All times are steady.
class Procedures {
 public:
    explicit Procedures(std::function<void()> request_turn)
        : request_turn_(std::move(request_turn)) {}

    // Runs it up to its first wait. `on_stop` is called if stop() ends it early.
    void spawn(Procedure<> procedure, std::function<void()> on_stop = [] {});
    // Resumes each procedure whose wait is over.
    void turn(std::int64_t now_ns);
    // For procedures that are spawned before the next turn().
    void set_time(std::int64_t now_ns) { now_ns_ = now_ns; }
    // Ends all of them where they wait. Jobs may still be running.
    void stop();

    std::size_t size() const { return running_.size(); }
    std::int64_t next_turn_ns() const { return next_turn::each_tick_if(!running_.empty()); }
    // The time of the last turn.
    std::int64_t now_ns() const { return now_ns_; }

    struct Wait {
        bool await_ready() {
            is_met = condition();
            return is_met || owner.now_ns_ >= deadline_ns;
        }
        void await_suspend(std::coroutine_handle<> procedure) {
            owner.waiting_.emplace_back(this, procedure);
        }
        bool await_resume() const { return is_met; }

        Procedures& owner;
        std::function<bool()> condition;
        std::int64_t deadline_ns = 0;
        bool is_met = false;
    };
    // Results in whether the condition holds; otherwise the deadline has passed. Every turn checks
    // the condition, so it must be cheap.
    [[nodiscard]] Wait until(std::function<bool()> condition,
                             std::int64_t deadline_ns = INT64_MAX) {
        return {*this, std::move(condition), deadline_ns};
    }
    [[nodiscard]] Wait sleep_until(std::int64_t deadline_ns) {
        return until([] { return false; }, deadline_ns);
    }
    [[nodiscard]] Wait next_turn() {
        return until([has_waited = false]() mutable { return std::exchange(has_waited, true); });
    }
    // Runs `work` on the runner's thread as soon as its queue takes it. Results in whether it has
    // ended by the deadline. `work` may outlive the procedure, so it must own what it uses.
    template <class Runner, class Work>
    Procedure<bool> offload(Runner& runner, Work work, std::int64_t deadline_ns = INT64_MAX) {
        const auto is_done = std::make_shared<bool>(false);
        const auto on_done = [is_done, request_turn = request_turn_] {
            *is_done = true;
            request_turn();
        };
        co_await until([&] { return runner.run(work, on_done); }, deadline_ns);
        co_return co_await until([&] { return *is_done; }, deadline_ns);
    }

 private:
    struct Running {
        Procedure<> procedure;
        std::function<void()> on_stop;
    };

    std::function<void()> request_turn_;
    std::list<Running> running_;
    std::list<std::pair<Wait*, std::coroutine_handle<>>> waiting_;
    std::int64_t now_ns_ = 0;
};

}  // namespace cairn::server
