// Service: long polls and waiting writes, which the node keeps until something changes. They are
// charged to their client, and end when it leaves or loses its right.
#include <utility>

#include "fsm/create_command.h"
#include "server/service/service.h"

namespace cairn::server {
namespace {

// Responds with the failure, and returns what begin_wait() then returns.
bool refuse_wait(NodeWait& wait, Failure failure) {
    wait.request->failure = failure;
    wait.request->on_done();
    return false;
}

bool charge_wait(NodeWait& wait, const fsm::NameUse& awaited) {
    wait.poll_charge.set_account(wait.context.account);
    if (!wait.poll_charge.try_set(long_poll_charge_bytes)) {
        return refuse_wait(wait, Failure::overloaded);
    }
    wait.awaited = awaited;
    return true;
}

}  // namespace

bool Service::begin_wait(const Get& poll, NodeWait& wait) {
    return charge_wait(wait, use_of(fsm::Access::read, poll.name, poll.is_prefix));
}

bool Service::begin_wait(const Write& write, NodeWait& wait) const {
    // The request, the call and the command each have the value.
    constexpr std::size_t copy_count = 3;
    if (is_draining() || wait.context.is_client_gone) {
        return refuse_wait(wait, Failure::draining);
    }
    wait.command_charge.set_account(wait.context.account);
    if (!wait.command_charge.try_set(copy_count * write.command.size())) {
        return refuse_wait(wait, Failure::overloaded);
    }
    const auto create = fsm::read_create(write.command).value_or(fsm::CreateCommand());
    return charge_wait(wait, {fsm::Access::write, create.name});
}

// The answer takes the wait out of `waits_`, perhaps at once.
void Service::end_wait(NodeWait& wait, Failure failure) {
    if (wait.is_linked() && !wait.is_answered && std::exchange(wait.awaited, std::nullopt)) {
        backend_.submit(EndWait{wait.request, failure});
    }
}

void Service::review_waits() {
    for (auto next = waits_.begin(); next != waits_.end();) {
        NodeWait& wait = *next++;
        if (!wait.awaited) {
            continue;
        }
        Caller& caller = wait.context.caller;
        caller.refresh(view_.tokens);
        if (!caller.allows(*wait.awaited)) {
            // conclude() then refuses it. For a write, it checks the rights only after this
            // failure.
            end_wait(wait,
                     wait.awaited->access == fsm::Access::read ? Failure::none : Failure::draining);
        } else if (caller.store().is_suspended) {
            end_wait(wait, Failure::suspended);
        }
    }
}

void Service::cancel(Context& context) {
    context.is_client_gone = true;
    if (context.wait != nullptr) {
        context.wait->request->is_abandoned = true;
        end_wait(*context.wait, Failure::none);
    }
}

void Service::drain() {
    is_draining_ = true;
    for (auto next = waits_.begin(); next != waits_.end();) {
        end_wait(*next++, Failure::draining);
    }
}

}  // namespace cairn::server
