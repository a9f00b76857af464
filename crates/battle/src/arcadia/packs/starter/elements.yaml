# Factors of hits: the skill's element, then the pet's. What is missing is 1. Clients show the same factors on their
# buttons.

# Ordinary elements; `high` is how they do against the five others.
Normal: &high {Ancient: 0.75, Divine: 0.5, Miracle: 1.25, ElfKing: 0.75}
Grass: {<<: *high, Water: 2, Light: 2, Desert: 2, Grass: 0.5, Fire: 0.5, Bug: 0.5, Flying: 0.5, Ice: 0.5, Trait: 0.5}
Water: {<<: *high, Fire: 2, Ground: 2, Shadow: 2, Grass: 0.5, Water: 0.5, Trait: 0.5, Mystery: 0.5, Desert: 0.5}
Fire: {<<: *high, Grass: 2, Wind: 2, Bug: 2, Ice: 2, Water: 0.5, Fire: 0.5, Fighting: 0.5, Trait: 0.5, Dragon: 0.5,
  Desert: 0.5}
Wind: {<<: *high, Ground: 2, Fighting: 2, Desert: 2, Wind: 0.5, Flying: 0.5, Trait: 0.5, Mystery: 0.5, Dragon: 0.5,
  Ice: 0}
Bug: {<<: *high, Grass: 2, Psychic: 2, Trait: 2, Dragon: 2, Fire: 0.5, Flying: 0.5, Ice: 0.5, Fighting: 0.5,
  Shadow: 0.5}
Flying: {<<: *high, Grass: 2, Bug: 2, Ground: 2, Wind: 0.5, Electric: 0.5, Trait: 0.5, Light: 0.5, Shadow: 0.5,
  Dragon: 0.5}
Electric: {<<: *high, Water: 2, Flying: 2, Shadow: 2, Grass: 0.5, Wind: 0.5, Electric: 0.5, Trait: 0.5, Mystery: 0.5,
  Ground: 0}
Ground: {<<: *high, Fire: 2, Electric: 2, Trait: 2, Light: 2, Grass: 0.5, Wind: 0.5, Psychic: 0.5, Mystery: 0.5,
  Shadow: 0.5, Dragon: 0.5, Flying: 0}
Ice: {<<: *high, Wind: 2, Flying: 2, Desert: 2, Water: 0.5, Fire: 0.5, Bug: 0.5, Ice: 0.5, Fighting: 0.5, Trait: 0.5}
Psychic: {<<: *high, Wind: 2, Fighting: 2, Mystery: 2, Bug: 0.5, Electric: 0.5, Ground: 0.5, Psychic: 0.5, Trait: 0.5,
  Light: 0.5}
Fighting: {<<: *high, Bug: 2, Ice: 2, Dragon: 2, Water: 0.5, Wind: 0.5, Psychic: 0.5, Fighting: 0.5, Trait: 0.5}
Trait: {<<: *high, Bug: 2, Ground: 2, Light: 2, Shadow: 2, Dragon: 2, Desert: 2, Grass: 0.5, Water: 0.5, Fire: 0.5,
  Wind: 0.5, Flying: 0.5, Electric: 0.5, Ice: 0.5, Psychic: 0.5, Fighting: 0.5, Trait: 0.5, Mystery: 0.5}
Light: {<<: *high, Psychic: 2, Trait: 2, Mystery: 2, Shadow: 2, Bug: 0.5, Ice: 0.5, Light: 0.5, Desert: 0.5, Grass: 0}
Mystery: {<<: *high, Bug: 2, Flying: 2, Desert: 2, Ground: 0.5, Fighting: 0.5, Trait: 0.5, Mystery: 0.5, Dragon: 0.5}
Shadow: {<<: *high, Psychic: 2, Trait: 2, Shadow: 2, Dragon: 2, Water: 0.5, Bug: 0.5, Ground: 0.5, Light: 0.5}
Dragon: {<<: *high, Water: 2, Ice: 2, Trait: 2, Mystery: 2, Flying: 0.5, Electric: 0.5, Psychic: 0.5, Shadow: 0.5}
Desert: {<<: *high, Fire: 2, Electric: 2, Trait: 2, Grass: 0.5, Wind: 0.5, Flying: 0.5, Ice: 0.5, Mystery: 0.5,
  Desert: 0.5}

# High elements.
Ancient: {Ancient: 0.5, Divine: 0.5, Miracle: 1.25, ElfKing: 0.75}
Divine: {Normal: 0.75, Grass: 0.75, Water: 0.75, Fire: 0.75, Wind: 0.75, Bug: 0.75, Flying: 0.75, Electric: 0.75,
  Ground: 0.75, Ice: 0.75, Psychic: 0.75, Fighting: 0.75, Trait: 0.75, Light: 0.75, Mystery: 0.75, Shadow: 0.75,
  Dragon: 0.75, Desert: 0.75, Ancient: 0.75, Divine: 0.75, Miracle: 1.25, Holy: 0.75, ElfKing: 0.75}
Miracle: {Normal: 2, Grass: 2, Water: 2, Fire: 2, Wind: 2, Bug: 2, Flying: 2, Electric: 2, Ground: 2, Ice: 2,
  Psychic: 2, Fighting: 2, Trait: 2, Light: 2, Mystery: 2, Shadow: 2, Dragon: 2, Desert: 2, Ancient: 0.75,
  Miracle: 0.75, Holy: 2}
Holy: {Normal: 1.25, Grass: 1.25, Water: 1.25, Fire: 1.25, Wind: 1.25, Bug: 1.25, Flying: 1.25, Electric: 1.25,
  Ground: 1.25, Ice: 1.25, Psychic: 1.25, Fighting: 1.25, Trait: 1.25, Light: 1.25, Mystery: 1.25, Shadow: 1.25,
  Dragon: 1.25, Desert: 1.25, Divine: 0.5, Miracle: 1.25}
ElfKing: {Normal: 1.25, Grass: 1.25, Water: 1.25, Fire: 1.25, Wind: 1.25, Bug: 1.25, Flying: 1.25, Electric: 1.25,
  Ground: 1.25, Ice: 1.25, Psychic: 1.25, Fighting: 1.25, Trait: 1.25, Light: 1.25, Mystery: 1.25, Shadow: 1.25,
  Dragon: 1.25, Desert: 1.25, Divine: 0.75, Miracle: 1.25, ElfKing: 0.5}
