//go:build mutants

package mutant

var (
	NoReadRound   bool
	NoResults     bool
	VoteForPlaces bool
	OneLife       bool
	AnyVersion    bool
	StampsOnly    bool
	NoComparison  bool

	TrustOldReads   bool
	OwnLevel        bool
	ForgetUnknown   bool
	GoneWaiterPops  bool
	NoPhantomCheck  bool
	RefuseShrinking bool
	UnorderedPipes  bool
	NoReservations  bool
)
