#include "server/store/state_lender.h"

#include "raft/core/invariant.h"

namespace cairn::server {

void StateLender::submit(Work work, Done done) {
    RAFT_ASSERT(!is_busy() && state_.data() != nullptr);
    loan_ = std::make_shared<Loan>(std::move(work), std::move(done));
    request_turn_();
}

void StateLender::turn() {
    if (loan_ && !loan_->state && !state_.is_discarded()) {
        begin();
    } else if (loan_ && (!loan_->state || loan_->has_ended)) {
        end();
    }
    collect_garbage();
}

void StateLender::begin() {
    loan_->state = state_.lend();
    options_.runner.run([loan = loan_] { loan->work(*loan->state); },
                        [this] {
                            loan_->has_ended = true;
                            request_turn_();
                        });
}

void StateLender::end() {
    const std::shared_ptr<Loan> loan = std::exchange(loan_, nullptr);
    const bool is_valid = state_.is_lent();
    if (is_valid) {
        state_.put(std::move(*loan->state));
    } else {
        dispose(loan);
    }
    loan->done(is_valid);
}

void StateLender::collect_garbage() {
    for (std::shared_ptr<const void>& object : garbage_) {
        if (object.use_count() == 1) {
            // Copies of the job must not own the object.
            const auto owner = std::make_shared<std::shared_ptr<const void>>(std::move(object));
            options_.runner.run([owner] { owner->reset(); }, [] {});
        }
    }
    std::erase(garbage_, nullptr);
}

}  // namespace cairn::server
