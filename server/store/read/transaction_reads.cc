#include "server/store/read/transaction_reads.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "fsm/command_cost.h"
#include "fsm/transaction.h"

namespace cairn::server {

namespace {

fsm::Reading read_or_try(const fsm::StateMachine& state, std::string_view command, bool is_trial) {
    return is_trial ? fsm::try_transaction(state, command) : fsm::read_transaction(state, command);
}

void answer_with(fsm::Reading reading, AskedPointer<Write>& asked) {
    asked->answer.output = std::move(reading.output);
    asked->answer.read_values = std::move(reading.values);
    asked->answer.quotas = std::move(reading.quotas);
    answer(asked);
}

}  // namespace

bool TransactionReads::is_long(const Write& query) const {
    return lender_.is_long(fsm::work_of_operations(query.command));
}

std::size_t TransactionReads::serve(const fsm::StateMachine& data, AskedPointer<Write> asked) {
    if (!is_long(asked->query)) {
        constexpr std::size_t operation_work = 5;
        fsm::Reading reading = read_or_try(data, asked->query.command, asked->query.is_trial);
        // A refused one has no values, but was parsed and checked all the same.
        const std::size_t operations =
            reading.values.empty()
                ? std::max<std::size_t>(fsm::work_of_operations(asked->query.command),
                                        fsm::small_transaction_operations_max)
                : reading.values.size();
        answer_with(std::move(reading), asked);
        return operation_work * operations;
    }
    const auto reading = std::make_shared<fsm::Reading>();
    const auto read = [reading, command = asked->query.command,
                       is_trial = asked->query.is_trial](const fsm::StateMachine& state) {
        *reading = read_or_try(state, command, is_trial);
    };
    in_job_ = std::move(asked);
    lender_.submit(read, [this, reading](bool is_valid) {
        if (AskedPointer<Write> done = std::exchange(in_job_, nullptr)) {
            is_valid ? answer_with(std::move(*reading), done) : answer(done, Failure::dropped);
        }
    });
    return 0;
}

void TransactionReads::stop() {
    if (AskedPointer<Write> asked = std::exchange(in_job_, nullptr)) {
        answer(asked, Failure::draining);
    }
}

}  // namespace cairn::server
