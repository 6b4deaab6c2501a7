//! The random numbers of everything that is drawn from a seed.

/// SplitMix64: a seed must mean the same with every version of every library.
pub struct Random(pub u64);

impl Random {
    /// A number from 0 to `limit - 1`.
    pub fn below(&mut self, limit: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) % limit
    }

    /// Inserts items at `from` or later, and returns where.
    pub fn insert<T: Copy>(&mut self, items: &mut Vec<T>, from: usize, new: &[T]) -> usize {
        let at = from + self.below((items.len() - from + 1) as u64) as usize;
        items.splice(at..at, new.iter().copied());
        at
    }
}
