// Answers transactions that only read. A large one is a long job, so that only its store waits.
//
// Owned by the read service, on the Raft thread. The lender must outlive it.
#pragma once

#include <cstddef>

#include "server/store/backend.h"
#include "server/store/state_lender.h"

namespace cairn::server {

class TransactionReads {
 public:
    explicit TransactionReads(StateLender& lender) : lender_(lender) {}

    bool can_serve(const Write& query) const { return !lender_.is_busy() || !is_long(query); }
    // It requires can_serve(). Returns its work, in units of the time for one value.
    std::size_t serve(const fsm::StateMachine& data, AskedPointer<Write> asked);
    void stop();

 private:
    bool is_long(const Write& query) const;

    StateLender& lender_;
    AskedPointer<Write> in_job_;
};

}  // namespace cairn::server
