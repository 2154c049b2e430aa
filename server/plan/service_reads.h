// Runs the planner for a client of this node: its reads are calls to the service, with the client's
// rights, and its own work is for the worker's thread.
//
// For the gateway thread. The service and the context outlive it, and serve nothing else meanwhile.
#pragma once

#include <chrono>
#include <functional>
#include <optional>
#include <utility>

#include "server/plan/reads.h"
#include "server/service/service.h"

namespace cairn::plan {

class ServiceReads final : public Reads {
 public:
    // The node has applied `min_index`. `held_bytes` returns the memory that the planner has, and
    // is called between its steps. Reads fail once the context's timeout is over.
    ServiceReads(server::Service& service, server::Context& context, Index min_index,
                 std::function<std::size_t()> held_bytes);

    // Runs a procedure that awaits only this object's reads.
    template <class Outcome>
    server::Awaitable<Outcome> run(Procedure<Outcome> procedure) {
        std::optional<Outcome> outcome;
        co_await run_to_end(keep(std::move(procedure), outcome));
        co_return std::move(*outcome);
    }
    // Charges the held memory, and this much more. A step of the planner can call it too.
    [[nodiscard]] std::optional<Problem> charge(std::size_t more_bytes = 0);
    // Returns how much one plan can count on.
    std::size_t sure_bytes() const { return charge_.account()->pool->limits.bytes_max / 8; }
    void release() { charge_.set(0); }
    // After a refusal for memory: whether the plan's own size is the cause, so that the node would
    // refuse it again, even if it is idle.
    bool exceeds_memory() const;
    // Like charge(), but it also returns a problem if the client has left or its time is over.
    [[nodiscard]] std::optional<Problem> check_limits(std::size_t more_bytes = 0);

    Procedure<Result<ValuesPage>> list(ValuesQuery query) override;
    Procedure<Result<std::optional<Value>>> get(std::string name, std::optional<Index> at) override;
    Procedure<Result<ChangesPage>> changes(ChangesQuery query) override;
    bool may_read_under(std::string_view prefix) const override {
        return context_.caller.allows(fsm::NameUse::of_prefix(fsm::Access::read, prefix));
    }
    bool may_write(std::string_view name) const override {
        return context_.caller.allows({fsm::Access::write, name});
    }

 private:
    template <class Outcome>
    static Procedure<> keep(Procedure<Outcome> procedure, std::optional<Outcome>& outcome) {
        outcome.emplace(co_await procedure);
    }
    server::Task run_to_end(Procedure<> procedure);
    // It waits until run_to_end() has made the call on the gateway thread.
    template <class Call>
    Procedure<server::ResultOf<Call>> await_call(Call call);
    template <class Call>
    server::Task make_call(Call& call, std::optional<server::ResultOf<Call>>& result);
    // Converts a value of the last call's result.
    Value value_of(const fsm::Value& value) const;

    server::Service& service_;
    server::Context& context_;
    const server::ReadOptions options_;
    const std::function<std::size_t()> held_bytes_;
    const std::chrono::steady_clock::time_point deadline_;
    server::Charge charge_;
    std::size_t wanted_bytes_ = 0;
    std::size_t page_bytes_ = 0;  // of the names in the largest list so far
    server::Procedures procedures_{[] {}};
    std::function<server::Task()> pending_call_;
};

}  // namespace cairn::plan
