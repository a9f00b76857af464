# Factors of the starter pack: attacker, then defender. What is missing is 1.
Fire: {Grass: 2, Ice: 2, Bug: 2, Water: 0.5, Fire: 0.5, Ground: 0.5, Dragon: 0.5}
Water: {Fire: 2, Ground: 2, Desert: 2, Grass: 0.5, Water: 0.5, Dragon: 0.5}
Grass: {Water: 2, Ground: 2, Desert: 2, Fire: 0.5, Grass: 0.5, Flying: 0.5, Bug: 0.5}
Electric: {Water: 2, Flying: 2, Ground: 0.5, Electric: 0.5, Grass: 0.5}
Ground: {Fire: 2, Electric: 2, Flying: 0.5, Wind: 0.5, Grass: 0.5}
Ice: {Grass: 2, Flying: 2, Dragon: 2, Fire: 0.5, Ice: 0.5, Water: 0.5}
Wind: {Desert: 2, Flying: 2, Bug: 2, Ground: 0.5, Wind: 0.5}
Flying: {Grass: 2, Bug: 2, Fighting: 2, Electric: 0.5, Ice: 0.5}
Psychic: {Fighting: 2, Shadow: 0.5, Psychic: 0.5, Light: 0.5}
Fighting: {Normal: 2, Ice: 2, Shadow: 2, Psychic: 0.5, Flying: 0.5, Bug: 0.5}
Light: {Shadow: 2, Psychic: 2, Light: 0.5, Grass: 0.5}
Shadow: {Psychic: 2, Light: 2, Shadow: 0.5, Fighting: 0.5}
Dragon: {Dragon: 2, Desert: 2, Ice: 0.5, Light: 0.5}
Normal: {Fighting: 0.5, Shadow: 0.5}
Bug: {Psychic: 2, Grass: 2, Fire: 0.5, Flying: 0.5}
Desert: {Electric: 2, Fire: 2, Water: 0.5, Grass: 0.5}
